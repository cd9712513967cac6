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
	f.tells(0, "warning: a0: the RedFlag agent is restarting in a loop")
	clear(f.polls)
	f.tells(threePolls, "warning: a0 is silent (not reporting to RedFlag)")
	f.on("a0")
	f.tells(0, "resolved: a0: the RedFlag agent is restarting in a loop", "resolved: a0 is silent (not reporting to RedFlag)")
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

func TestRestartProvesNothing(t *testing.T) {
	f := newFleet(t, 3)
	f.polls["a0"].Process.Restarts = 4
	f.polls["a1"].Copies = []string{"192.0.2.1", "192.0.2.2"}
	f.polls["a2"].Readiness = &api.Readiness{Damage: "1 MB"}
	require.Len(t, f.after(0), 3)
	restart := func() {
		for id := range f.polls {
			f.on(id)
			f.polls[id].Process.Since = f.now
		}
	}
	restart()
	f.tells(9 * time.Minute)
	f.tells(time.Minute, "resolved: a0: the RedFlag agent is restarting in a loop", "resolved: a1 has been cloned: two computers report under one name")
	f.tells(12 * time.Hour)
	restart()
	f.tells(12*time.Hour, "resolved: a2 may have a failing disk: stored update files had gone bad on disk")
}

func TestSilenceEndsNoClone(t *testing.T) {
	f := newFleet(t, 1)
	f.polls["a0"].Copies = []string{"192.0.2.1", "192.0.2.2"}
	f.tells(0, "warning: a0 has been cloned: two computers report under one name")
	clear(f.polls)
	f.tells(threePolls, "warning: a0 is silent (not reporting to RedFlag)")
}

func TestLostJournalIsAnEventAtOnce(t *testing.T) {
	f := newFleet(t, 2)
	f.start(state.CreateRollout{ID: "r1"})
	f.reports("r1", "a0", api.Report{State: api.StateFailed, Failure: &api.Failure{Class: api.ErrorJournal, Message: "lost"}})
	f.tells(0, "critical: a0: lost (not repaired yet); rollout r1 (reboot) failed on 1 of 2 machines")
}
