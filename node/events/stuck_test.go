package events

import (
	"context"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
)

func TestEveryWaitForAPersonIsAnEvent(t *testing.T) {
	f := newFleet(t, 2)
	f.start(state.CreateRollout{ID: "r1"})
	f.polls["a1"].Waiting = []api.Waiting{waits.Of("r1:a1", waits.For(waits.Window))} // the rollout as a whole is not stalled
	for _, code := range waits.Codes() {
		if waits.For(code).EndsBy != api.EndsByPerson || waits.IsVerdict(code) { // the state says these
			continue
		}
		f.polls["a0"].Waiting = []api.Waiting{{CommandID: "r1:a0", Code: code, Reason: waits.For(code).Reason, Machine: "a0"}}
		f.tells(time.Minute)
		require.Len(t, f.after(time.Hour), 1, code)
		require.Regexp(t, "redflag rollout (abort|resume) r1$", Unresolved(f.State())[0].Advice)
		require.Regexp(t, "^a0: ", Unresolved(f.State())[0].Summary)
		f.newLeader()
		f.tells(time.Minute)
		f.on("a0")
		require.Len(t, f.after(0), 1, code)
	}
}

func TestMissedWindowsOutlastAnotherMachinesFullDisk(t *testing.T) {
	f := newFleet(t, 2)
	f.start(state.CreateRollout{ID: "r1"})
	f.rollouts.stuck.alwaysOff = roaring.BitmapOf(0)
	f.rollouts.stuck.polled = map[string]api.WaitCode{"r1": waits.Disk}
	subjectsAfter := func(d time.Duration) (subjects []string) {
		for _, found := range f.rollouts.stuck.find(f.State(), allRollouts(f.State()), f.now.Add(d)) {
			require.Equal(t, "r1", describe(f.State(), &state.Event{Finding: found}, listedAgents).Rollout)
			subjects = append(subjects, found.Subject)
		}
		return subjects
	}
	require.Equal(t, []string{"r1/missed_windows"}, subjectsAfter(0))
	require.Equal(t, []string{"r1/missed_windows", "r1"}, subjectsAfter(2*time.Hour))
}

func TestLongPauseIsAnEvent(t *testing.T) {
	const paused = "a0: rollout r1 (reboot) is paused, so no further machine gets its version"
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	f.Must(state.TypeChangeRollout, state.ChangeRollout{ID: "r1", Action: api.RolloutPause})
	f.tells(time.Minute)
	f.tells(time.Hour, "warning: "+paused)
	f.Must(state.TypeCancelRollout, state.CancelRollout{ID: "r1"})
	f.tells(0, "resolved: "+paused)
}

func TestWindowThatNeverOpensIsAnEvent(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	never := func(context.Context, string) *api.Wait { return new(waits.For(waits.Never)) }
	f.rollouts.stuck.noteForecasts(t.Context(), observations{f.ID: {Scheduled: map[string]bool{"r1": true}}}, never, f.now)
	f.tells(2*time.Hour, "warning: a0: rollout r1 (reboot) waits for machines that have no maintenance window left")
}

func TestAdviceAfterAHaltNamesTheResumeLast(t *testing.T) {
	f := newFleet(t, 1)
	for kind, undo := range map[api.Kind]string{api.KindInstall: "rollback", api.KindReboot: "abort"} {
		halt := state.Event{Finding: ofRollout(api.EventRolloutHalted, api.SeverityCritical, &api.Rollout{ID: "r1", Kind: kind}, 1, 1)}
		require.Regexp(t, "rollout "+undo+" r1.*rollout resume r1$", describe(f.State(), &halt, 0).Advice)
	}
}

func TestAdviceAfterAnUnprovedWaveIsThatOfTheCLI(t *testing.T) {
	f := newFleet(t, 1)
	advice := func(cause api.RolloutCause) string {
		halt := state.Event{Finding: findHalt(&api.Rollout{ID: "r1", Kind: api.KindInstall, Cause: cause}, nil)}
		return describe(f.State(), &halt, 0).Advice
	}
	require.Equal(t, waits.UnprovedAdvice("r1"), advice(api.RolloutUnproved))
	require.Contains(t, advice(api.RolloutByFailures), "rollout rollback r1", "its catch-ups have failed")
}
