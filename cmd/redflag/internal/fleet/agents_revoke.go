package fleet

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentsRevoke() *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "revoke ID",
		Short: "Revoke an agent: nodes and peers refuse its certificate",
		Long: `Revoke an agent: nodes and peers refuse its certificate.

Nodes refuse the agent at once, and peers after their next poll. To give its place and
its labels to another machine, use redflag token create --replaces ID, before or afterwards.

A revoked agent no longer counts as a machine, and gets no updates. "redflag agents" keeps its row,
marked as revoked, so that you can still read its history.`,
		Example: "  redflag agents revoke kiosk-17 --reason stolen",
		Args:    cli.ExactArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Do(cmd, http.MethodPost, "/v1/agents/"+url.PathEscape(args[0])+"/revoke",
				api.RevokeRequest{Reason: reason}, nil); err != nil {
				return err
			}
			return cli.Printf(cmd, "agent %s is revoked\n", args[0])
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason for the audit log")
	return cmd
}
