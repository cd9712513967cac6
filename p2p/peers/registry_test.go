package peers

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBookIsBounded(t *testing.T) {
	b := NewRegistry()
	for i := range maxEntries + 10 {
		b.Admit(Peer{ID: string(rune(i)) + "x"})
	}
	require.LessOrEqual(t, len(b.entries), maxEntries)
}

func TestBansGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRegistry()
		var banned []string
		for _, want := range []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute} {
			addr := r.Address("a1").String()
			require.NotContains(t, banned, addr)
			for _, earlier := range banned { // the library lists them for ever
				_, lasts := r.MarkBanned(earlier)
				require.Zero(t, lasts)
			}
			banned = append(banned, addr)
			id, lasts := r.MarkBanned(addr)
			require.Equal(t, "a1", id)
			require.Equal(t, want, lasts)
			time.Sleep(want - time.Second)
			require.True(t, r.Banned("a1"))
			require.Equal(t, addr, r.Address("a1").String())
			time.Sleep(time.Second)
			require.False(t, r.Banned("a1"))
		}
	})
}
