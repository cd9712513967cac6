package events

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestEventNamesTheSourceAndTheRemedy(t *testing.T) {
	f := newFleet(t, 1)
	f.Scan("renamed", api.Inventory{
		Manager: "apt", Blind: api.Caveat{Cause: api.CaveatOldLists}, SourceStatus: []api.SourceStatus{{Name: "main", Error: "changed its 'Origin'"}},
	})
	f.Scan("kiosk", api.Inventory{Manager: "apt", Updates: []api.PackageUpdate{{Name: "browser", Installed: "1", Candidate: "2", Vendor: "deb.example.org"}}})
	require.Len(t, findBlind(f.State(), f.now), 1)
	var told []string
	for _, found := range findBlind(f.State(), f.now.Add(unjudgedGrace+time.Hour)) {
		e := describe(f.State(), &state.Event{Finding: found}, 1)
		told = append(told, e.Summary+e.Advice)
	}
	require.Regexp(t, "main: changed its 'Origin'.*--allow-releaseinfo-change", told[0])
	require.Regexp(t, "deb.example.org .*browser.*patches.security_sources", told[1])

	f.Must(state.TypeAccept, state.Accept{Request: api.AcceptRequest{Packages: []string{"browser"}, Selector: api.Selector{All: true}, Reason: "certified", Exclude: true}})
	require.Len(t, findBlind(f.State(), f.now.Add(unjudgedGrace+time.Hour)), 1, "an excluded update needs no alert")
}
