package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Slow synced writes on one node delay the whole cluster. A single slow write happens on every disk.
func TestSlowDisk(t *testing.T) {
	const fast, slow = time.Millisecond, time.Second
	for _, c := range []struct {
		writes []time.Duration
		want   api.Status
	}{
		{nil, api.StatusOK},
		{[]time.Duration{slow}, api.StatusOK},
		{[]time.Duration{slow, slow}, api.StatusWarn},
		{[]time.Duration{fast, fast, slow}, api.StatusOK},
		{[]time.Duration{slow, fast, slow}, api.StatusWarn},
		{[]time.Duration{slow, fast, fast}, api.StatusOK},
		{[]time.Duration{slow, slow, fast, fast}, api.StatusOK},
	} {
		view := &healthView{disk: diskView{free: 1 << 50}}
		for _, took := range c.writes {
			view.disk.fsyncs = view.disk.fsyncs.with(took)
		}
		require.Equal(t, c.want, checkDisk(nil, view).Status, "%v", c.writes)
	}
}
