package daemon

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/agent"
	"redflag/agent/service"
	"redflag/cmd/redflag/internal/cli"
)

// ownCommands are the commands below "agent" that never hand over. They set the machine up for
// the binary that was called, or an agent has chosen that binary.
var ownCommands = []string{"enrol", "images", "install-service", "packages", "prove", "run-service", "run-transaction"}

// HandOver lets an updated agent run a command line of "redflag agent", and returns if this process should
// run it. It reads only the data directory, because the update may have other commands, flags and keys.
func HandOver(root *cobra.Command, args []string) error {
	dir, starts := agentDirOf(root, args)
	if dir == "" {
		return nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("find the data directory: %w", err)
	}
	if starts {
		return agent.RunSuccessor(dir)
	}
	return agent.PassCommand(dir)
}

// agentDirOf returns the data directory of a command line, or "" if the command does not hand over.
// starts reports whether the command starts the agent.
func agentDirOf(root *cobra.Command, args []string) (dir string, starts bool) {
	cmd, rest, _ := root.Find(args) // an unknown command yields its parent
	path := strings.Fields(cmd.CommandPath())[1:]
	if len(path) == 0 || path[0] != "agent" || len(path) > 1 && slices.Contains(ownCommands, path[1]) {
		return "", false
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	given, config, help := flags.String("data-dir", "", ""), flags.String("config", "", ""), flags.BoolP("help", "h", false, "")
	if flags.Parse(rest) != nil {
		return "", false
	}
	starts = len(path) == 1 && flags.NArg() == 0 && !*help
	dir = service.DefaultDataDir
	if f := cmd.Flags().Lookup("data-dir"); f != nil && (starts || len(path) > 1) {
		dir = f.DefValue
	}
	if *given != "" {
		return *given, starts
	}
	return cmp.Or(cli.Configured(*config, "data-dir"), dir), starts
}
