package daemon

import (
	"github.com/spf13/cobra"

	"redflag/agent/cluster/identity"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/fleet"
)

// newAgentLabel changes the machine's own labels, which signed constraints are
// checked against.
func newAgentLabel() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "label KEY=VALUE… KEY-…",
		Short: "Change this machine's own labels, which signed constraints are checked against",
		Long: `Change this machine's own labels: KEY=VALUE sets a label, KEY- removes it.

An agent refuses a payload that was published for a label or a kind of hardware
unless the machine enrolled with that label or got it here. No node can change
these labels. The running agent uses the new ones at once. The labels that rollouts
select by are the cluster's: change them with redflag agents label.`,
		Example: "  sudo redflag agent label hardware=gateway-2 ring- --data-dir /var/lib/redflag-agent",
		Args:    cli.AtLeastOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			set, remove, err := fleet.LabelChange(cmd, args)
			if err != nil {
				return err
			}
			labels, err := identity.Relabel(dir, set, remove)
			if err != nil {
				return err
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), labels)
			}
			return cli.Printf(cmd, "this machine: %s\n", cli.OrDash(cli.LabelText(labels)))
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "redflag-agent", "data directory of the agent")
	cli.AddJSONFlag(cmd)
	return cmd
}
