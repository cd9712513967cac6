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

const rootLong = `RedFlag installs signed OS updates and your own software on a fleet of machines.

A node is a RedFlag server. An agent is the service on each machine: it asks a
node for work, and shares its downloads with other machines.`

const rootExample = `  redflag status                      # is all well?
  redflag patches --security          # which security updates are missing?
  redflag patches fix CVE-2024-3094   # install a fix now
  redflag agents show kiosk-17        # how is this machine?
  redflag rollout create app --version 1.4.0 --to all --wave 10% --watch`

// New returns the command redflag of a version.
func New(version string) *cobra.Command {
	root := &cobra.Command{
		Use:           "redflag",
		Short:         "Install signed OS updates and your own software on a fleet of machines",
		Long:          rootLong,
		Example:       rootExample,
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
	root.AddCommand(helpTopics()...)
	root.AddCommand(newManualCommand())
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
