package poll

import (
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/backoff"
)

// After an outage of the cluster, 10,000 agents do not return at the same time: the
// busiest second sees at most three times the average.
func TestNoThunderingHerd(t *testing.T) {
	const agents = 10_000
	for _, outage := range []time.Duration{10 * time.Second, time.Minute} {
		t.Run(outage.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var mu sync.Mutex
				perSecond := map[int]int{}
				var wg sync.WaitGroup
				var tries atomic.Int64
				for range agents {
					wg.Go(func() {
						retry := backoff.Backoff{Base: pollRetryBase, Limit: pollRetryLimit}
						for time.Since(began) < outage {
							tries.Add(1)
							backoff.Sleep(t.Context(), pollGap+retry.Next())
						}
						mu.Lock()
						defer mu.Unlock()
						perSecond[int((time.Since(began)-outage)/time.Second)]++
					})
				}
				wg.Wait()
				most := 0
				for _, n := range perSecond {
					most = max(most, n)
				}
				// The last wait before the end of the outage had a ceiling of at least
				// half the outage.
				spread := min(outage/4, pollRetryLimit).Seconds()
				t.Logf("busiest second: %d of %d agents; %d tries each while the cluster was away", most, agents, tries.Load()/agents)
				require.Less(t, float64(most), 3*agents/spread)
			})
		})
	}
}

// After a power cut, agents spread their first polls as their node has asked. An agent that has restarted
// for a command reports at once.
func TestFirstPollsAreSpread(t *testing.T) {
	j, err := journal.Open(filepath.Join(t.TempDir(), "journal.db"))
	require.NoError(t, err)
	defer j.Close()
	require.Zero(t, New(Config{Journal: j}).startDelay())
	require.Less(t, New(Config{Journal: j, StartSpread: api.Duration(1000 * time.Hour)}).startDelay(), spreadLimit)

	p, seconds := New(Config{Journal: j, StartSpread: api.Duration(10 * time.Second)}), map[time.Duration]bool{}
	for range 1000 {
		seconds[p.startDelay().Truncate(time.Second)] = true
	}
	require.Len(t, seconds, 10)

	_, err = j.Accept([]api.Command{{ID: "r1:a1", AgentID: "a1", Kind: api.KindReboot}})
	require.NoError(t, err)
	require.Zero(t, p.startDelay())
}
