package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func scheduled(agent string, inv api.Inventory) Reports {
	return report(agent, api.Report{ID: "scan", State: api.StateSucceeded, Inventory: &inv})
}

func TestFailedScanKeepsTheLastAnswer(t *testing.T) {
	r := fleet(t)
	monday := time.Date(2026, 12, 7, 0, 0, 0, 0, time.UTC)
	good := api.Inventory{At: monday, Manager: "apt", Pending: 1, Updates: []api.PackageUpdate{{Name: "bash", Installed: "1", Candidate: "2"}}}
	broken := api.Inventory{At: monday.Add(time.Hour), Manager: "apt", Problem: "E: Malformed entry"}
	after := func(scan api.Inventory) *api.Inventory {
		r.must(scheduled("a1", scan))
		inv, ok := r.Inventory("a1")
		require.True(t, ok)
		require.Equal(t, scan.Unknown(), inv.Unknown())
		require.Equal(t, scan.Unknown(), !inv.Failed.IsZero())
		return inv
	}
	require.Zero(t, after(broken).At, "there never was an answer")
	after(good)
	inv := after(broken)
	require.Equal(t, good.Updates, inv.Updates)
	require.True(t, monday.Equal(inv.At))
	require.Empty(t, after(api.Inventory{At: monday, Manager: "apt"}).Updates)

	r.refuses(api.CodeNotFound, scheduled("stranger", good))
}

func TestUncheckedSourcesAreKept(t *testing.T) {
	r := held(t, 1)
	r.must(scheduled(agentName(0), api.Inventory{At: r.now, Manager: "apt", Indexes: []api.PackageIndex{{URL: debianIndex, Unchecked: true}}}))
	require.True(t, r.Machine.index.systems[0].Indexes[0].Unchecked)
}
