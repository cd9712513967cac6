package patches

import (
	"context"
	"fmt"
	"io"
	"os"

	"redflag/agent/fetch/local"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/excluded"
)

// dirDryRun is the temporary directory of a dry run, beside the installed patch sets.
const dirDryRun = "rehearsal"

// DryRun makes a dry run: it downloads a proposed patch set, which is not signed yet, and reports what installing
// it would change. It changes nothing on the machine.
func (p *Installer) DryRun(ctx context.Context, proposal api.Content, unwanted excluded.Packages, out io.Writer) (*api.PatchResult, error) {
	dir := p.store.Path(api.PatchesArtifact, dirDryRun)
	if err := os.RemoveAll(dir); err != nil { // left over from a dry run that was killed
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make a directory for the dry run: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the next dry run removes it
	manager, err := p.manager()
	if err != nil {
		return nil, err
	}
	job := &patchset.Job{DryRun: true, File: dir + "/set.json", Dir: dir + "/" + dirPatches, Binary: p.host.Executable, Socket: p.host.Contents}
	job.History = p.store.Path(api.PatchesArtifact, fileHistory)
	job.Saved = p.store.Path(api.PatchesArtifact, dirSaved)
	job.Excluded = unwanted
	if err := local.New(job.Socket).Get(ctx, proposal, job.File, func(int64) {}); err != nil {
		return nil, api.Failf(api.ErrorNetwork, "fetch the proposed patch set: %w", err)
	}
	job.Set, err = readSet(job.File)
	if err != nil {
		return nil, err
	}
	job.LimitTo(p.host.Machine.Facts().Release())
	job.FirstPlan = p.firstPlanPath(api.PatchesArtifact, job.Set)
	if job.OtherRelease() || p.isAlreadyUpgraded(job) {
		return &api.PatchResult{Sources: job.Foreign}, nil
	}
	if err := p.checkUpgrader(manager, job.Set); err != nil {
		return nil, err
	}
	plan, err := manager.Prepare(ctx, job, out)
	if err != nil {
		return nil, err
	}
	if p.rootForgets() {
		return keepAllBack(plan), nil
	}
	if job.Set.Upgrade == nil {
		warnLoaderStays(plan)
	}
	return &plan.Result, p.omitPackagesInUse(ctx, manager, plan)
}
