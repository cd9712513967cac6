package patches

import (
	"context"
	"errors"
	"fmt"

	"redflag/agent/install"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// ErrUnchanged means that a patch set has nothing to do on this machine. The previous set stays current, and can
// still be rolled back.
var ErrUnchanged = errors.New("nothing to do")

// skipOtherRelease returns the error that ends a job whose patch set was made for another release of the operating
// system.
func skipOtherRelease(job *install.Job, work *patchset.Job) error {
	why := "the patch set is for another release than " + job.Release
	if !job.SkipsEmpty { // the cluster would not remember the success, and would send the set again and again
		return api.Failf(api.ErrorRefused, "%s; leave the machine out of its rollout", why)
	}
	job.Patches = &api.PatchResult{Sources: work.Foreign}
	return fmt.Errorf("%w: %s", ErrUnchanged, why)
}

// skipEmpty returns ErrUnchanged for a job that changes no package, so that the job ends early. It returns nil instead if the
// machine still needs a reboot. It also returns nil if this patch set has failed here before, because a retry must pass the
// health checks.
func (p *Installer) skipEmpty(ctx context.Context, job *install.Job, plan *patchset.Plan) error {
	again := job.Old != nil && job.Old.Version == job.New.Version
	if again && job.Old.Unproven {
		return nil
	}
	broken, err := p.stillBrokenByThisSet(ctx, job)
	if err != nil {
		return err
	}
	restart, err := p.decideReboot(ctx, job)
	if err != nil {
		return err
	}
	job.Out.Reset()
	if len(broken) == 0 && (restart == install.RestartNone || job.NoReboot) {
		job.Patches = plan.Observe(nil)
		return fmt.Errorf("%w: the patch set changes no package on this machine", ErrUnchanged)
	}
	if job.Old != nil && !again {
		job.Stays = job.Old.FolderName()
	}
	return nil
}

// keepEarlierSetCurrent makes the earlier patch set current again if the job's set has changed no package. The earlier set can
// then still be rolled back. That matters if the job's reboot has started faulty code that the earlier set installed.
func (p *Installer) keepEarlierSetCurrent(job *install.Job) error {
	if job.Stays == "" {
		return nil
	}
	return p.store.SwitchTo(job.New.Name, job.Stays)
}
