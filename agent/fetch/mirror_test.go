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

func TestIdleMirrorRepeatsNoReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, sent := &Mirror{log: hclog.NewNullLogger()}, make(chan int64, 10)
		go m.report(t.Context(), func(_ context.Context, u api.MirrorUsage) error {
			sent <- u.Contents
			return api.Errorf(api.CodeUnavailable, "the node is away")
		})
		for want := range int64(2) {
			m.count(api.MirrorUsage{Contents: 1})
			time.Sleep(time.Minute)
			require.Len(t, sent, 1)
			require.Equal(t, want+1, <-sent, "no count is lost")
		}
	})
}
