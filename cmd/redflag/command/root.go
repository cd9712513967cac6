// Package command puts the subcommands of redflag together, and runs a command line. The simulated fleet types
// its commands through it too.
//
// It must never exit the process.
package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/cmd/redflag/internal/artifacts"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/daemon"
	"redflag/cmd/redflag/internal/fleet"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/login"
	"redflag/cmd/redflag/internal/patches"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
)

const rootLong = `RedFlag distributes signed updates to machines in many regions.

Nodes form one Raft cluster and seed a BitTorrent swarm. Agents poll the nearest
node for commands, verify the operator's signature, download from their peers
within rate limits, install atomically and report the result.

Every flag can also be set in the environment (REDFLAG_DATA_DIR for --data-dir)
or in the YAML file that --config names (data-dir: …). A flag takes precedence
over the environment, and the environment over the file.

IDs can be shortened to a prefix that no other ID has (r-01K9). Commands that change an
agent, a node or an operator need its whole name. The shell completes IDs, names and
selectors: see redflag completion --help.

Exit codes: 0 success, 1 failure, 2 wrong usage, 3 not found, 4 not allowed,
5 no server answered or the outcome is unknown, 6 exists already or cannot be changed now.`

// New returns the command redflag of a version.
func New(version string) *cobra.Command {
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
	root.SetVersionTemplate(versionLine(version))
	root.PersistentFlags().String("config", "", "YAML file with values for flags that are not set")
	root.SetFlagErrorFunc(cli.FlagError)
	root.AddGroup(
		&cobra.Group{ID: "run", Title: "Run nodes and agents:"},
		&cobra.Group{ID: "operate", Title: "Operate the cluster:"},
		&cobra.Group{ID: "trust", Title: "Manage keys and access:"},
	)
	root.AddCommand(slices.Concat(
		keys.Commands(), login.Commands(), artifacts.Commands(), rollouts.Commands(), patches.Commands(), fleet.Commands(), daemon.Commands(),
	)...)
	root.AddCommand(newVersionCommand())
	root.InitDefaultCompletionCmd() // now, so that RefuseUnknown covers it
	for _, c := range root.Commands() {
		cli.RefuseUnknown(c)
	}
	cli.NameArguments(root)
	cli.NoteRepeated(root)
	cli.ReadValues(root)
	cli.ArrangeHelp(root)
	root.AddCommand(cli.NewValuesHelp(), newManualCommand())
	return root
}

// Run runs a command line, and returns the subcommand with its parsed flags. It reaches nodes through network,
// which is nil outside of tests.
func Run(ctx context.Context, root *cobra.Command, network sockets.Network, args []string) (*cobra.Command, error) {
	root.SetArgs(cli.WithListing(root, args))
	cmd, err := root.ExecuteContextC(cli.WithSockets(ctx, network))
	if err == nil {
		return cmd, nil
	}
	if word, ok := unknownWord(err); ok && cmd == root {
		return cmd, cli.UnknownAtRoot(root, word)
	}
	if strings.HasPrefix(err.Error(), "unknown command") || strings.HasPrefix(err.Error(), "required flag") {
		err = cli.WrongUsage(err) // cobra has no type for these
	}
	return cmd, cli.WithNextStep(cmd, err)
}

// unknownWord returns the word that cobra has not found among the commands.
func unknownWord(err error) (word string, ok bool) {
	_, err = fmt.Sscanf(err.Error(), "unknown command %q", &word)
	return word, err == nil
}

// Report prints an error of Run with its next step, and returns the exit code.
func Report(root *cobra.Command, err error) int {
	cli.Report(cli.Raw(root.ErrOrStderr()), err)
	return cli.ExitCode(err)
}
