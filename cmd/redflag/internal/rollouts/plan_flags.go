package rollouts

import (
	"fmt"
	"strings"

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

// PlanText says in one line in which order the machines of a completed plan change, and when the rollout halts.
func PlanText(plan *api.Plan) string {
	var steps []string
	for _, w := range plan.Waves {
		if w.Percent == 100 {
			break
		} else if w.Agents > 0 {
			steps = append(steps, cli.Counted(w.Agents, "machine"))
		} else {
			steps = append(steps, w.String())
		}
	}
	if len(plan.Waves) == 0 {
		for _, region := range plan.RegionOrder {
			steps = append(steps, "region:"+region)
		}
	}
	order := "all machines in one wave"
	if len(steps) > 0 {
		order = "first " + strings.Join(steps, ", then ") + ", then the rest"
	}
	if plan.DefaultWaves {
		order += " (the default)"
	}
	switch {
	case plan.NoFailures:
		return order + "; halts at the first failure"
	case plan.HasFailureLimit():
		return fmt.Sprintf("%s; halts if more than %d %% of a wave fail", order, plan.MaxFailurePercent)
	}
	return order
}
