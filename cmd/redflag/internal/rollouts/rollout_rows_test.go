package rollouts

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func TestRehearsalFitsOneLine(t *testing.T) {
	row := rolloutRow(api.Rollout{
		ID: "try-" + strings.Repeat("Z", 26), Kind: api.KindRehearsePatches, State: api.RolloutHalted,
		Artifact: api.ProposalArtifact, Version: strings.Repeat("a", 64),
		Selector: api.Selector{Agents: slices.Repeat([]string{"till-1"}, 30)}, Agents: 30, Counts: map[api.State]int{api.StateSucceeded: 30},
	})
	install := rolloutRow(api.Rollout{
		ID: "2027-01-12-monthly", Kind: api.KindInstall, State: api.RolloutRunning, Artifact: "patches", Version: "2027-01-12-monthly",
		Agents: 30, Counts: map[api.State]int{api.StatePending: 10, api.StateRunning: 10, api.StateSucceeded: 10},
	})
	var out strings.Builder
	require.NoError(t, cli.PrintTable(&out, "", rolloutColumns, [][]string{row, install}))
	for line := range strings.Lines(out.String()) {
		require.LessOrEqual(t, len(line), 120, line)
	}
}
