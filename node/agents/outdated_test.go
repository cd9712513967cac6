package agents

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
)

func TestAgentThatWasNeverUpdatedCanBeOutdated(t *testing.T) {
	signed := map[string][]trust.Target{
		"app":     {{Custom: api.TargetCustom{Version: "5.0"}}},
		"redflag": {{Custom: api.TargetCustom{Version: "1.1.0", Install: &api.Install{Type: api.InstallSelf}}}},
	}
	for running, want := range map[string]int{"1.0.0": 1, "993e4e2": 1, "b90709c": 1, "1.1.0": 0, "1.2.0": 0} {
		p := &api.Presence{Version: running}
		require.Len(t, outdatedOn(p, signed, agentArtifacts(signed)), want, running)
		p.Installed = []api.Installed{{Name: "redflag", Version: "0.0.0-machine." + running}}
		require.Len(t, outdatedOn(p, signed, agentArtifacts(signed)), want, running)
		p.Installed = []api.Installed{{Name: "redflag", Version: "1.1.0"}}
		require.Empty(t, outdatedOn(p, signed, agentArtifacts(signed)), running)
	}
}
