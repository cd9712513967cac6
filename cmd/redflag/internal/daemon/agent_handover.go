package daemon

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/agent"
	"redflag/cmd/redflag/internal/cli"
)

// HandOver lets an updated agent run a command line that starts the agent, and returns if this process should
// run it. It reads only the data directory, because the update may have other flags and keys.
//
// Other commands never hand over. The service can write its data directory, and they run outside its sandbox.
func HandOver(root *cobra.Command, args []string) error {
	dir := agentDirOf(root, args)
	if dir == "" {
		return nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("find the data directory: %w", err)
	}
	return agent.RunSuccessor(dir)
}

// agentDirOf returns the data directory of a command line, or "" unless that starts the agent.
func agentDirOf(root *cobra.Command, args []string) string {
	cmd, rest, _ := root.Find(args) // an unknown command yields its parent
	if cmd.Name() != "agent" || cmd.Parent() != root {
		return ""
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	given := flags.String("data-dir", "", "")
	config := flags.String("config", "", "")
	help := flags.BoolP("help", "h", false, "")
	if flags.Parse(rest) != nil || flags.NArg() > 0 || *help {
		return ""
	}
	return cmp.Or(*given, cli.Configured(*config, "data-dir"), cmd.Flags().Lookup("data-dir").DefValue)
}
