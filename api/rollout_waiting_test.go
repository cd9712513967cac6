package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWaitingFor(t *testing.T) {
	now := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC) // a Monday
	rollout := func(change func(*Rollout)) string {
		r := Rollout{State: RolloutRunning, Agents: 10, Released: 3, Wave: 1, Waves: 3, Counts: map[State]int{StatePending: 9, StateSucceeded: 1}}
		change(&r)
		return r.WaitingFor(now)
	}
	last := func(r *Rollout) { r.Wave, r.Released = 3, 10 }
	for want, change := range map[string]func(*Rollout){
		"2 agents of wave 1 of 3":                                 func(*Rollout) {},
		"1 agent of wave 1 of 3; 1 offline will follow":           func(r *Rollout) { r.Offline = 1 },
		"an agent to come back: all 2 of wave 1 of 3 are offline": func(r *Rollout) { r.Offline = 2 },
		"9 agents": last,
		"9 offline agents, which will follow with the next poll": func(r *Rollout) { last(r); r.Offline = 9 },
		"an operator, who paused it":                             func(r *Rollout) { r.State = RolloutPaused },
		"an operator, because it halted: wave 1: 2 of 2":         func(r *Rollout) { r.State, r.Reason = RolloutHalted, "wave 1: 2 of 2" },
		"its maintenance window":                                 func(r *Rollout) { r.Plan.Windows = []Window{{Days: []int{0}, From: 0, To: 60}} },
		"":                                                       func(r *Rollout) { r.State, r.Counts = RolloutDone, nil },
	} {
		require.Equal(t, want, rollout(change))
	}
}

func TestPausedRolloutNamesItsCause(t *testing.T) {
	for cause, reason := range map[RolloutCause]string{RolloutReplaced: "replaced by 3", RolloutRestored: "the cluster was restored"} {
		r := Rollout{State: RolloutPaused, Cause: cause, Reason: reason}
		require.Contains(t, r.WaitingFor(time.Time{}), reason)
		r.Cause = RolloutByOperator
		require.Equal(t, "an operator, who paused it", r.WaitingFor(time.Time{}))
	}
}
