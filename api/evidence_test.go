package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Nobody watches the machines of a rollout that has finished, although it still shows its stop.
func TestFinishedRolloutDoesNotSayThatAMachineIsStillSilent(t *testing.T) {
	now := time.Now()
	for state, want := range map[State]string{StateRunning: "till-1 has been silent", StateSucceeded: "till-1 had been silent"} {
		r := Rollout{
			State: RolloutHalted, Counts: map[State]int{state: 1},
			Concerns: []Concern{{AgentID: "till-1", Kind: ConcernLost, State: state, Since: now.Add(-time.Hour)}},
		}
		r.Describe(now)
		require.Contains(t, r.Concerns[0].Summary, want)
	}
}
