package fetch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNewCountsAreReportedAfterARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, sent := &Mirror{log: hclog.NewNullLogger()}, make(chan api.MirrorUsage, 10)
		go m.report(t.Context(), func(_ context.Context, u api.MirrorUsage) error { sent <- u; return nil })
		time.Sleep(time.Hour)
		for range 3 {
			m.count(api.MirrorUsage{Saved: 1})
			time.Sleep(time.Second)
		}
		time.Sleep(reportInterval)
		require.Len(t, sent, 2)
		require.EqualValues(t, 3, (<-sent).Saved+(<-sent).Saved)
	})
}
