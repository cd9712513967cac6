package swarm

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestRoutineRequestsSlowDownWithTheLink(t *testing.T) {
	for rate, want := range map[api.Rate]time.Duration{8_000_000: time.Second, 128_000: 16 * time.Second, 32_000: longestPace, 0: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
			node, machine := net.Pipe()
			defer node.Close()
			go func() { _, _ = io.Copy(io.Discard, rateLimited(machine, l)) }()
			began := time.Now()
			tooSoon := l.Pace()
			for waits := true; waits; waits = tooSoon() {
				_, err := node.Write(make([]byte, rate/8))
				require.NoError(t, err)
				time.Sleep(time.Second)
			}
			require.Equal(t, want, time.Since(began), "at %d bit/s", rate)
		})
	}
}
