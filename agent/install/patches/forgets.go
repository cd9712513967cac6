package patches

import (
	"context"
	"fmt"

	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// whyForgets is the reason for which a machine refuses all patch sets.
const whyForgets = "the root file system forgets all changes at a reboot; patch its image instead"

// rootForgets reports whether a reboot would undo what a patch set installs.
func (p *Installer) rootForgets() bool { return p.grub().Forgets("/usr") }

// refuseOnRootThatForgets returns the error that ends a job before it downloads a package. The machine keeps all updates back,
// because a failure would halt the rollout for the other machines, on every patch day.
func refuseOnRootThatForgets(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) error {
	if job.Upgrade || !job.SkipsEmpty { // the cluster would not remember the result
		return api.Failf(api.ErrorRefused, "%s", whyForgets)
	}
	work.DryRun = true
	plan, err := manager.Prepare(ctx, work, &job.Out)
	if err != nil {
		return err
	}
	job.Out.Reset()
	job.Empty = true
	job.Patches = keepAllBack(plan)
	return fmt.Errorf("%w: %s", ErrUnchanged, whyForgets)
}

// keepAllBack returns the result of a plan that the machine does not carry out, because its root file system forgets.
func keepAllBack(plan *patchset.Plan) *api.PatchResult {
	for _, c := range plan.Changes {
		if c.Version != "" {
			plan.KeepBack(c, api.KeptOther, whyForgets)
		}
	}
	return &api.PatchResult{Kept: plan.Result.Kept, Sources: plan.Result.Sources}
}
