package keys

import (
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// CreateYearlyCredential creates an operator whose credential keys renew extends, and writes that to the new file out.
func CreateYearlyCredential(cmd *cobra.Command, client *api.Client, id string, role api.OperatorRole, out string) error {
	self, err := cli.Whoami(cmd, client)
	if err != nil {
		return err
	}
	req := api.CreateOperatorRequest{ID: id, Role: role, TTL: api.Duration(365 * cli.Day)}
	_, _, err = registerKey(cmd, client, self.ClusterID, req, out)
	return err
}
