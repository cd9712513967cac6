package execute

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"redflag/agent/fetch/local"
	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/patches"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/distro/excluded"
)

// prefetchPatches downloads the packages that the install of a patch set will need, and does not change the machine.
func (e *Executor) prefetchPatches(ctx context.Context, t *task) error {
	target, err := e.verifiedTarget(ctx, t, t.cmd.Version)
	if err != nil {
		return err
	}
	if target.Custom.Install.Kind() != api.InstallPatches {
		return api.Failf(api.ErrorRefused, "%s %s is not a patch set", t.cmd.Artifact, t.cmd.Version)
	}
	record, err := e.ensurePayload(ctx, t, target, nil)
	if err != nil {
		return err
	}
	err = e.downloadAhead(ctx, t, &install.Job{
		Progress: install.Progress{New: record, Excluded: e.excluded()}, Log: t.log, Afford: e.newPackageCheck(t), SkipsEmpty: true,
		Fill: func(w io.Writer) error { return e.fetcher.CopyPayload(w, &record) },
	})
	if errors.Is(err, patches.ErrUnchanged) {
		return nil
	}
	return err
}

// excluded returns the packages that are excluded on the machine now.
func (e *Executor) excluded() excluded.Packages { return excluded.In(e.settings()) }

// plannedWithOtherExclusions reports whether the machine's excluded packages have changed since a patch set was planned. The
// set must then be planned again.
func (e *Executor) plannedWithOtherExclusions(t *task) bool {
	staged := installsPatchSet(t.Entry) && t.Install.Stage == install.StageStaged
	return staged && !slices.Equal(t.Install.Excluded, e.excluded())
}

// dryRunPatches reports what the machine would do with a proposed patch set, without changing anything.
func (e *Executor) dryRunPatches(ctx context.Context, t *task) error {
	proposal, err := api.ParseProposal(t.cmd.Version)
	if err != nil {
		return err
	}
	e.setPhase(t, api.PhaseChecking)
	out := &process.Tail{}
	result, err := e.patches.DryRun(ctx, proposal, e.excluded(), out)
	t.Log = &api.ExecutionLog{Stdout: out.String(), Patches: result}
	if err == nil {
		t.log.Info("dry run of patch set finished", "packages", result.Installed, "kept_back", len(result.Kept))
	}
	return err
}

// skipPatchSet finishes the install of a patch set that has nothing to change. It adds a scan to the report, because the nodes
// believed that updates were missing.
func (e *Executor) skipPatchSet(ctx context.Context, t *task, job *install.Job, why error) error {
	t.Install = &job.Progress
	t.lacksParts = false
	t.Log = &api.ExecutionLog{Stdout: why.Error() + "\n"}
	e.runIfUnchanged(t, func() { e.scanAfterChange(ctx, t) })
	return e.finishWithoutChange(ctx, t)
}

// scanAfterChange adds a scan to the report of a patch set, a deb or their rollback, so that the operator does not have to request one.
func (e *Executor) scanAfterChange(ctx context.Context, t *task) {
	inv := e.inventory(ctx, t.log)
	if ctx.Err() == nil {
		t.Inventory = inv
	}
}

// changesPackages reports whether an install goes through the package manager, and so may leave old code running.
func changesPackages(how *api.Install) bool {
	return how.Kind() == api.InstallPatches || how.Kind() == api.InstallDeb
}

// checkStillNeeded keeps a patch set from waiting for its maintenance window in vain. It returns patches.ErrUnchanged if the
// machine has meanwhile got the set's packages in another way. The check downloads no package. It ignores other errors, which the
// install will report.
func (e *Executor) checkStillNeeded(ctx context.Context, t *task, job *install.Job) error {
	maySkip := job.SkipsEmpty && t.Prefetched && installsPatchSet(t.Entry)
	if !maySkip || e.whyChangeWaits(t) == nil {
		return nil
	}
	noPackages := func(context.Context, *api.PatchSet, []api.PackageChange, func(api.PatchPackage) local.Request) error {
		return errPostponed
	}
	if _, err := e.stageCopy(ctx, job, noPackages); errors.Is(err, patches.ErrUnchanged) {
		return err
	}
	return nil
}

// wakePatchSets lets the waiting patch sets try again, because they may have nothing left to do. done is the task that has just
// changed the machine's packages. The caller holds e.mu.
func (e *Executor) wakePatchSets(done *task) {
	for _, t := range e.tasks {
		ready := t.state == stateWaiting && t.needs == needsChange
		maySkip := t.payload == api.InstallPatches && t.terms.SkipsEmpty
		if ready && maySkip && sameFiles(t, done) {
			t.needs = needsNothing
		}
	}
}

// installsPatchSet reports whether a journal entry is the install of a patch set that has got as far as staging.
func installsPatchSet(en *journal.Entry) bool {
	return en.Command.Kind == api.KindInstall && en.Install != nil && en.Install.New.Install.Kind() == api.InstallPatches
}

// addPatchResult compares the machine with the patch set that a task has tried to install, and adds the result to the report.
// outcome is the command's error, or nil. The function runs after the owner's hooks, because a hook may start services again.
func (e *Executor) addPatchResult(t *task, outcome error) {
	if outcome != nil && !t.Install.Begun() {
		e.reportUnchanged(t)
		return
	}
	if !installsPatchSet(t.Entry) {
		return
	}
	result, err := e.patches.PatchResult(t.agent, *t.Install)
	if err != nil {
		t.log.Warn("machine not compared with the patch set", telemetry.KeyError, err)
	}
	e.mu.Lock()
	result.Unchanged = result.Unchanged || !t.hasRight(uncancellable)
	e.mu.Unlock()
	t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
	t.Log.Patches = result
}

// reportUnchanged marks the report of a failed patch set if the set has not changed the machine. The nodes then do not block the
// set's package versions as harmful.
func (e *Executor) reportUnchanged(t *task) {
	e.mu.Lock()
	changed := t.hasRight(uncancellable)
	e.mu.Unlock()
	if t.cmd.Kind == api.KindInstall && t.cmd.Artifact == api.PatchesArtifact && !changed {
		t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
		t.Log.Patches = &api.PatchResult{Unchanged: true}
	}
}

// reportStillBroken checks the machine after the successful rollback of a patch set, and adds to the report what is still broken.
func (e *Executor) reportStillBroken(t *task, outcome error) {
	if t.cmd.Kind != api.KindRollback || t.cmd.Artifact != api.PatchesArtifact || outcome != nil {
		return
	}
	nothingToUndo := &install.Progress{New: versions.Record{Name: t.cmd.Artifact}}
	broken, err := e.patches.StillBroken(t.agent, *cmp.Or(t.Install, nothingToUndo))
	if err != nil {
		t.log.Warn("health not checked after the rollback", telemetry.KeyError, err)
	}
	if broken != "" {
		t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
		t.Log.Patches = cmp.Or(t.Log.Patches, &api.PatchResult{})
		t.Log.Patches.Unhealthy = broken
	}
}
