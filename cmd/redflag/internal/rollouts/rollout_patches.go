package rollouts

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

func selection(s api.Selector) url.Values { return url.Values{"select": strings.Fields(s.String())} }

// oldCodeAfter returns the machines that run replaced code after the install or the rollback of a patch set or a deb,
// once no machine is at work. The result of such a command comes with a scan.
func oldCodeAfter(cmd *cobra.Command, r *api.Rollout) (agents []string) {
	changes := (r.Artifact == api.PatchesArtifact || r.InstallsDeb) && r.Kind.ChangesMachine()
	if !changes || r.Working() > 0 && r.State == api.RolloutRunning || r.Unfinished() == r.Agents {
		return nil
	}
	selector := r.Selector
	if len(selector.Agents) > cli.MaxCompletions { // they would not fit into a URL
		selector = api.Selector{All: true}
	}
	client, err := cli.Connect(cmd)
	var listed []api.PatchAgent
	if err == nil {
		listed, err = api.List[api.PatchAgent](cmd.Context(), client, "/v1/patches/agents", selection(selector), 0)
	}
	if err != nil {
		cli.PrintWarning(cmd, fmt.Sprintf("it is not known whether machines still run old code: %v", err))
	}
	named := api.Selector{All: true, Agents: r.Selector.Agents}
	for _, a := range listed {
		if a.Restart() != "" && named.Matches(&api.Agent{ID: a.Agent}) {
			agents = append(agents, a.Agent)
		}
	}
	return agents
}

// namedForReboot is the number of machines that a hint names.
const namedForReboot = 5

// oldCodeText is the last line of a rollout that leaves old code running.
func oldCodeText(agents []string) string {
	return "old code is still running on " + text.Some(agents, len(agents), namedForReboot) + "; " + RebootHint(agents)
}

// RebootHint says how to reboot some machines.
func RebootHint(agents []string) string {
	if len(agents) > namedForReboot {
		return "redflag patches --by machine lists the machines to reboot, and redflag agents reboot does it"
	}
	return "to reboot, run: redflag agents reboot --to agent:" + strings.Join(agents, ",")
}
