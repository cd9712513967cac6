package events

import (
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestSilenceEndsNoRestartLoop(t *testing.T) {
	f := newFleet(t, 1)
	f.polls["a0"].Process.Restarts = 4
	f.tells(0, "warning: 1 agent in eu is restarting in a loop: a0")
	clear(f.polls)
	f.tells(threePolls, "warning: 1 agent in eu is silent: a0")
	f.on("a0")
	f.tells(0, "resolved: 1 agent in eu is restarting in a loop: a0", "resolved: 1 agent in eu is silent: a0")
}

func TestFailuresOutliveTheirRollout(t *testing.T) {
	for _, kind := range []api.EventKind{api.EventRolloutFailed, api.EventRolloutHarmed} {
		t.Run(string(kind), func(t *testing.T) {
			f := newFleet(t, 2)
			old := ofRollout(kind, api.SeverityCritical, &api.Rollout{ID: "deleted", Kind: api.KindReboot}, 0, 2)
			f.Must(state.TypeRecordEvent, state.RecordEvent{Step: state.StepOpen, Finding: about(old, roaring.BitmapOf(0, 1))})
			f.news()
			f.tells(time.Minute)

			f.start(state.CreateRollout{ID: "r2"}, "a0")
			f.reports("r2", "a0", success)
			f.tells(0, "info: rollout r2 (reboot) has finished on 1 of 1 agent")
			e := Unresolved(f.State())[0]
			require.Equal(t, []string{"a1"}, e.Agents)
			require.Contains(t, e.Advice, "redflag events resolve 1")

			f.Must(state.TypeHandleEvent, state.HandleEvent{ID: 1, By: "ops", Resolve: true})
			f.tells(time.Minute, "resolved: "+e.Summary)
		})
	}
}

func TestOnlyAScanEndsBlindness(t *testing.T) {
	f := newFleet(t, 1)
	blindAfter := func(d time.Duration) bool {
		now := f.now.Add(d)
		f.rec.record(t.Context(), now, []api.EventKind{api.EventSecurityUnknown}, stillBlind(f.State(), findBlind(f.State(), now), now))
		return IsUnresolved(f.State(), api.EventSecurityUnknown, "eu/"+string(api.CaveatUnsupported))
	}
	f.Scan("till", api.Inventory{Manager: "apt", Blind: api.Caveat{Cause: api.CaveatUnsupported}})
	require.True(t, blindAfter(0))
	require.True(t, blindAfter(2*api.EvidenceLife))
	f.Scan("till", api.Inventory{Manager: "apt"})
	require.False(t, blindAfter(0))
}
