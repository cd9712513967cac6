package fleet

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newAgentsMove() *cobra.Command {
	return &cobra.Command{
		Use:   "move ID REGION",
		Short: "Move an agent to another region (admins only)",
		Long: `Move an agent to another region, for example because it enrolled with a mistyped one.

Selectors, settings and assigned versions use the new region at once. With its next polls the
agent gets a certificate for the region, and then uses the nodes and peers there. Nothing needs to be
changed on the machine: the agent ignores --region from then on. An agent of an older version moves
once it is updated.`,
		Example: "  redflag agents move kiosk-17 eu-west",
		Args:    cli.ExactArgs("ID", "REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/agents/" + url.PathEscape(args[0]) + "/region"
			return cli.Send(cmd, http.MethodPut, path, api.MoveRequest{Region: args[1]}, func(moved api.Agent) error {
				return cli.Printf(cmd, "agent %s is now in the region %s\n", moved.ID, moved.Region)
			})
		},
	}
}
