package patches

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

// BenchmarkPatches lists what 10,000 machines with 150 patches each lack, and reports how many
// bytes of the replicated state their scans need for each machine.
func BenchmarkPatches(b *testing.B) {
	const agents, pending, packages = 10_000, 150, 600
	m, err := state.Open(b.TempDir())
	require.NoError(b, err)
	now := time.Now()
	apply := func(typ state.EntryType, body any) {
		entry, err := state.EncodeEntry(typ, now, body)
		require.NoError(b, err)
		results, err := m.Apply(state.Entry{Index: m.Applied() + 1, Data: entry})
		require.NoError(b, err)
		require.NoError(b, results[0].Err())
	}
	hash := make([]byte, 32)
	apply(state.TypeCreateToken, state.CreateToken{Token: api.Token{ID: "t1", Kind: api.TokenAgent, Seats: agents}, SecretHash: hash, TTL: time.Hour})
	name := func(i int) string { return fmt.Sprintf("agent-%06d", i) }
	for i := range agents {
		apply(state.TypeEnrolAgent, state.EnrolAgent{Agent: api.Agent{ID: name(i), Region: "eu", KeyID: fmt.Sprintf("%064x", i)}, TokenID: "t1", TokenSecretHash: hash})
	}
	apply(state.TypeCreateRollout, state.CreateRollout{ID: "s1", Kind: api.KindScan, Selector: api.Selector{All: true}})
	for i := range agents {
		inv := &api.Inventory{
			At: now, OS: api.OSFacts{ID: "debian", Version: "12", Arch: "amd64"}, Manager: "apt", Refreshed: now, Pending: pending, Security: pending / 5,
			Indexes: []api.PackageIndex{{URL: "http://deb.example.org/debian/dists/stable/InRelease", Lists: []string{"main/binary-amd64/Packages"}}},
		}
		for p := range packages { // each machine lacks another quarter of the packages
			if (p*7+i*13)%(packages/pending) == 0 {
				inv.Updates = append(inv.Updates, api.PackageUpdate{
					Name: fmt.Sprintf("package-%d", p), Installed: fmt.Sprintf("1.%d", i%3), Candidate: "2.0-1+deb12u1", Arch: "amd64", Security: p%5 == 0,
					URL: fmt.Sprintf("http://deb.example.org/debian/pool/main/p/package-%d_2.0-1+deb12u1_amd64.deb", p), SHA256: fmt.Sprintf("%064x", p), Size: 1 << 20,
				})
			}
		}
		command := api.CommandID("s1", name(i))
		apply(state.TypeLease, state.Lease{AgentID: name(i), CommandIDs: []string{command}, NodeID: "n1", Duration: time.Minute})
		reports := []api.Report{{ID: "done", CommandID: command, State: api.StateSucceeded, Inventory: inv}}
		apply(state.TypeReports, state.Reports{Agents: []state.AgentReports{m.AbbreviateReports(name(i), reports)}})
	}
	var snapshot bytes.Buffer
	s, err := m.Snapshot()
	require.NoError(b, err)
	require.NoError(b, s.Write(&snapshot))
	require.NoError(b, s.Close())
	require.NoError(b, m.Close())
	info, err := state.InspectSnapshot(bytes.NewReader(snapshot.Bytes()))
	require.NoError(b, err)
	size := int64(0)
	for _, kind := range info.Kinds {
		if kind.Kind == "inventories" || kind.Kind == "parts of inventories" {
			size += kind.Bytes
		}
	}
	r, c := serve(b)
	require.NoError(b, r.State().Restore(&snapshot))
	for b.Loop() {
		var list api.PatchList
		require.NoError(b, c.Do(b.Context(), http.MethodGet, "/v1/patches?limit=1000", nil, &list))
		require.Equal(b, agents, list.Outdated)
		require.Len(b, list.Items, packages)
	}
	b.ReportMetric(float64(size)/agents, "state-B/agent")
}
