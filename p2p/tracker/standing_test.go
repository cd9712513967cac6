package tracker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStandingListsASeederUntilItEnds(t *testing.T) {
	tr, now := New(), time.Now()
	standing := &Standing{}
	for _, hash := range []string{"a", "b"} {
		tr.Record(hash, Member{ID: "till", Region: "eu", Addr: "10.0.0.1:1", Standing: standing}, now)
	}
	later := now.Add(30 * 24 * time.Hour)
	standing.Until(later)
	require.True(t, tr.Seeded("a", "eu", later.Add(-time.Second)))
	require.False(t, tr.Seeded("a", "us", now))
	require.False(t, tr.Seeded("a", "eu", later))

	tr.Withdraw("a", "till")
	require.False(t, tr.Seeded("a", "eu", now))
	require.True(t, tr.Seeded("b", "eu", now))
}
