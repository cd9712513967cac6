package rollouts

import (
	"errors"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// askBeforeUninstall makes a rollback ask if the node refuses it because of an uninstaller, and then repeat the request.
func askBeforeUninstall(rollback *cobra.Command, req *api.RollbackRequest) {
	yes := rollback.Flags().Bool("yes", false, "do not ask before machines run an uninstaller, which may delete the program's data")
	send := rollback.RunE
	rollback.RunE = func(cmd *cobra.Command, args []string) error {
		err := send(cmd, args)
		refusal, ok := errors.AsType[*api.Error](err)
		if !ok || refusal.Reason != api.ReasonUninstalls {
			return err
		}
		refused := "nothing was rolled back; to keep the version from further machines, run redflag rollout abort " + args[0]
		if err := cli.Confirm(cmd, *yes, refusal.Message+"\nRoll back?", refused); err != nil {
			return err
		}
		req.Uninstall = true
		return send(cmd, args)
	}
}
