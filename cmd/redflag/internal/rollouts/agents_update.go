package rollouts

import (
	"errors"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// agentArtifact is the default name of the artifact that contains the agent.
const agentArtifact = "redflag"

// NewAgentsUpdate returns "agents update".
func NewAgentsUpdate() *cobra.Command {
	req := api.CreateRolloutRequest{Kind: api.KindUpdateAgent}
	var to []string
	var watch bool
	var plan planFlags
	cmd := &cobra.Command{
		Use:   "update",
		Short: "Update the agents themselves",
		Long: `Update the agents themselves.

Publish the binary first: redflag publish ./redflag --name redflag --version 1.5.0 --type self
An agent starts the new binary beside itself, and switches only after the new binary has
polled a node. If the new agent does not poll after the switch, the old one is restored.

Each architecture needs an artifact of its own: see --artifact, and the label arch, which
every agent has.`,
		Example: `  redflag agents update --version 1.5.0 --to label:ring=canary --watch
  redflag agents update --artifact redflag-arm64 --version 1.5.0 --to label:arch=arm64 --watch`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if req.Selector, err = selectTo(to); err != nil {
				return err
			}
			if req.Plan, err = plan.plan(); err != nil {
				return err
			}
			if req.Version == "" {
				return cli.WrongUsage(errors.New("missing --version\n  next: redflag artifacts lists the published versions"))
			}
			if req.ID == "" {
				req.ID = "r-" + ulid.Make().String()
			}
			return startRollout(cmd, req, watch)
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.Artifact, "artifact", agentArtifact, "name of the artifact that contains the agent")
	f.StringVar(&req.Version, "version", "", "version to install")
	f.StringArrayVar(&to, "to", nil, cli.ToHelp)
	f.BoolVar(&watch, "watch", false, watchHelp)
	f.StringVar(&req.ID, "rollout-id", "", rolloutIDHelp)
	plan.add(cmd)
	return cmd
}
