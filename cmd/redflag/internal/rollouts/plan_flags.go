package rollouts

import (
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// AddPlanFlags adds the flags with which "rollout create" describes the plan of an install. The result returns that plan.
func AddPlanFlags(cmd *cobra.Command, readWindows cli.WindowReader) func() (api.Plan, error) {
	flags := &planFlags{readWindows: readWindows}
	flags.add(cmd)
	return func() (api.Plan, error) {
		plan, err := flags.plan()
		plan.NoTurns = false // only a rollback inherits turns
		return plan, err
	}
}
