package fetch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
)

func TestNewCountsAreReportedAfterARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		us, sent := &usage{jobs: &jobs{}, log: hclog.NewNullLogger()}, make(chan api.MirrorUsage, 10)
		go us.report(t.Context(), func(_ context.Context, u api.MirrorUsage) error { sent <- u; return nil })
		time.Sleep(time.Hour)
		for range 3 {
			us.record(meter.Packages, api.MirrorUsage{Saved: 1})
			time.Sleep(time.Second)
		}
		time.Sleep(reportInterval)
		require.Len(t, sent, 2)
		require.EqualValues(t, 3, (<-sent).Saved+(<-sent).Saved)
	})
}

func TestIdleMirrorRepeatsNoReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		us, sent := &usage{jobs: &jobs{}, log: hclog.NewNullLogger()}, make(chan int64, 10)
		go us.report(t.Context(), func(_ context.Context, u api.MirrorUsage) error {
			sent <- u.Contents
			return api.Errorf(api.CodeUnavailable, "the node is away")
		})
		for want := range int64(2) {
			us.record(meter.Packages, api.MirrorUsage{Contents: 1})
			time.Sleep(time.Minute)
			require.Len(t, sent, 1)
			require.Equal(t, want+1, <-sent, "no count is lost")
		}
	})
}
