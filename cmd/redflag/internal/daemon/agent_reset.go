package daemon

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"redflag/agent"
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentReset() *cobra.Command {
	var dataDir string
	cmd := &cobra.Command{
		Use:   "reset-identity",
		Short: "Make this machine forget its identity, so that it enrols as a new agent",
		Long: `Make this machine forget its identity, so that it enrols as a new agent.

Use it on a machine that was cloned from another one, before you make an image of a
machine, to move it to another region, or if others may have read its key. Stop the agent
first. Payloads and installed versions stay. The next start needs --token, and an ID that no
other agent has: by default the host name. To keep its former ID and labels, use the token of
redflag token create --replaces ID.`,
		Example: "  redflag agent reset-identity --data-dir /var/lib/redflag-agent",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := os.Stat(filepath.Join(dataDir, "identity"))
			if errors.Is(err, os.ErrPermission) {
				return api.Errorf(api.CodeDenied, "you may not read %s", dataDir).WithHint("run this command as root or as an administrator")
			}
			if err != nil {
				return api.Errorf(api.CodeNotFound, "%s has no identity to reset: no agent has enrolled with this data directory", dataDir).WithHint("pass the --data-dir of the agent")
			}
			if err := agent.ResetIdentity(dataDir); err != nil {
				return err
			}
			return cli.Printf(cmd, "the reset is done: the agent in %s has no identity any more, and must enrol again\n  next: run redflag token create on an operator's computer, then start the agent here with --token TOKEN\n", dataDir)
		},
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "redflag-agent", "data directory of the agent")
	return cmd
}
