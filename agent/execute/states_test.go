package execute

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/journal"
)

func TestOnlyATaskWithTheMachinePassesThePointOfNoReturn(t *testing.T) {
	for from, row := range states {
		require.NotEmpty(t, row.next, "state %d has no end", from)
		for _, to := range row.next {
			if states[to].rights&uncancellable != row.rights&uncancellable {
				require.NotZero(t, row.rights&useOfMachine, "from state %d to %d", from, to)
			}
		}
	}
}

func TestStateFollowsFromTheJournal(t *testing.T) {
	for stored, want := range map[string]taskState{
		`{"prefetched":true}`:               stateWaiting,
		`{"install":{"stage":"staged"}}`:    stateWaiting,
		`{"install":{"stage":"applying"}}`:  stateInterrupted,
		`{"install":{"stage":"rebooting"}}`: stateAtReboot,
		`{"reboot":{"boot_id":"one"}}`:      stateInterrupted,
		`{"ran":true}`:                      stateInterrupted,
	} {
		var en journal.Entry
		require.NoError(t, json.Unmarshal([]byte(stored), &en))
		require.Equal(t, want, stateAtStart(&en), stored)
	}
}
