package execute

import (
	"cmp"
	"context"

	"redflag/agent/install"
	"redflag/agent/process"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/telemetry"
)

// prefetchPatches gets what the install of a patch set needs, and changes nothing.
func (e *Executor) prefetchPatches(ctx context.Context, t *task) error {
	target, err := e.verify(ctx, t, t.cmd.Version)
	if err != nil {
		return err
	}
	if target.Custom.Install.Kind() != api.InstallPatches {
		return api.Failf(api.ErrorRefused, "%s %s is not a patch set", t.cmd.Artifact, t.cmd.Version)
	}
	record, err := e.obtain(ctx, t, target, nil)
	if err != nil {
		return err
	}
	return e.stageAhead(ctx, t, install.Progress{New: record})
}

// rehearsePatches reports what the machine would do with a proposed patch set.
func (e *Executor) rehearsePatches(ctx context.Context, t *task) error {
	proposal, err := api.ParseProposal(t.cmd.Version)
	if err != nil {
		return err
	}
	e.setPhase(t, api.PhaseChecking)
	out := &process.Tail{}
	result, err := e.engine.Rehearse(ctx, proposal, out)
	t.Log = &api.ExecutionLog{Stdout: out.String(), Patches: result}
	if err == nil {
		t.log.Info("patch set rehearsed", "packages", result.Installed, "kept_back", len(result.Kept))
	}
	return err
}

// noteTried adds to the result of a patch set whether the machine runs it, so that its wave knows whether it is proof.
// kernel says whether a pending kernel may be that of the set.
func (e *Executor) noteTried(ctx context.Context, t *task, r versions.Record, kernel bool) {
	if r.Install.Kind() != api.InstallPatches {
		return
	}
	t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
	t.Log.Patches = cmp.Or(t.Log.Patches, &api.PatchResult{})
	tried, err := e.engine.RunsSet(ctx, r, kernel)
	if err != nil { // then the nodes go by the number of installed packages
		t.log.Warn("packages not compared with the patch set", telemetry.KeyError, err)
		return
	}
	t.Log.Patches.Tried = &tried
}
