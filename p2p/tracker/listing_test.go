package tracker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStandingListsASeederUntilItEnds(t *testing.T) {
	tr, now := New(), time.Now()
	listing := &Listing{}
	for _, hash := range []string{"a", "b"} {
		tr.Record(hash, Member{ID: "till", Region: "eu", Addr: "10.0.0.1:1", Listing: listing}, now)
	}
	later := now.Add(30 * 24 * time.Hour)
	listing.SetExpiry(later)
	require.True(t, tr.HasListedSeed("a", "eu", later.Add(-time.Second)))
	require.False(t, tr.HasListedSeed("a", "us", now))
	require.False(t, tr.HasListedSeed("a", "eu", later))

	tr.Withdraw("a", "till")
	require.False(t, tr.HasListedSeed("a", "eu", now))
	require.True(t, tr.HasListedSeed("b", "eu", now))
}
