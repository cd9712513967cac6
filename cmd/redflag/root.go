package main

import (
	"slices"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/artifacts"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/daemon"
	"redflag/cmd/redflag/internal/fleet"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/patches"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/internal/outbound"
)

const rootLong = `RedFlag distributes signed updates to machines in many regions.

Nodes form one Raft cluster and seed a BitTorrent swarm. Agents poll the nearest
node for commands, verify the operator's signature, download from their peers
under bandwidth caps, install atomically and report the result.

Every flag can also be set in the environment (REDFLAG_DATA_DIR for --data-dir)
or in the YAML file that --config names (data-dir: …). A flag takes precedence
over the environment, and the environment over the file.

IDs can be shortened to a prefix that no other ID has (r-01K9). Commands that change an
agent, a node or an operator need its whole name. The shell completes IDs, names and
selectors: see redflag completion --help.

Exit codes: 0 success, 1 failure, 2 wrong usage, 3 not found, 4 not allowed,
5 no server answered or the outcome is unknown, 6 exists already or cannot be changed now.`

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "redflag",
		Short:         "Distribute signed updates to machines in many regions, from peer to peer",
		Long:          rootLong,
		Example:       "  redflag demo --once",
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       version,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			cli.EscapeOutput(cmd)
			if _, logs := cmd.Annotations[cli.HasLog]; !logs {
				outbound.PrepareProxies(func(text string) { cli.PrintWarning(cmd, text) })
			}
			return cli.ApplyConfig(cmd)
		},
	}
	root.SetVersionTemplate(versionLine())
	root.PersistentFlags().String("config", "", "YAML file with values for flags that are not set")
	root.SetFlagErrorFunc(cli.FlagError)
	root.AddGroup(
		&cobra.Group{ID: "run", Title: "Run nodes and agents:"},
		&cobra.Group{ID: "operate", Title: "Operate the cluster:"},
		&cobra.Group{ID: "trust", Title: "Manage keys and access:"},
	)
	root.AddCommand(slices.Concat(
		keys.Commands(), artifacts.Commands(), rollouts.Commands(), patches.Commands(), fleet.Commands(), daemon.Commands(),
	)...)
	root.AddCommand(newVersionCommand())
	root.InitDefaultCompletionCmd() // now, so that RefuseUnknown covers it
	for _, c := range root.Commands() {
		cli.RefuseUnknown(c)
	}
	cli.NameArguments(root)
	cli.NoteRepeated(root)
	cli.ReadValues(root)
	root.AddCommand(cli.NewValuesHelp(), newManualCommand())
	return root
}
