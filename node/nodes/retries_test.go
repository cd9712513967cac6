package nodes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRetriesBecomeRareUntilSomethingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Retries{scale: func(d time.Duration) time.Duration { return d }}
		tries := func(period time.Duration, circumstances string, most time.Duration) (n int) {
			for range period / time.Second {
				if r.review(circumstances, most); r.Due("lost") {
					r.Failed("lost")
					n++
				}
				time.Sleep(time.Second)
			}
			return n
		}
		require.Equal(t, 4, tries(time.Minute, "a", lastFetchPause))
		require.True(t, r.Due("another"))
		tries(3*time.Hour, "a", lastFetchPause)
		require.Equal(t, 24, tries(24*time.Hour, "a", lastFetchPause))
		require.Equal(t, 4, tries(time.Minute, "b", lastFetchPause), "a node has come")
		require.Equal(t, 4, tries(time.Minute, "b", busyFetchPause), "a rollout has started")
		tries(time.Hour, "b", busyFetchPause)
		require.Equal(t, 12, tries(time.Hour, "b", busyFetchPause))
		r.Forget("lost")
		require.True(t, r.Due("lost"))
	})
}
