package execute

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os/exec"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/patches"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/p2p"
	"redflag/trust"
)

// install installs the version that the command names. Every step can be repeated: after
// a crash the command starts again and finds the steps that are done.
func (e *Executor) install(ctx context.Context, t *task) error {
	cmd := t.cmd
	if err := api.CheckID("artifact", cmd.Artifact); err != nil {
		return err
	}
	if err := api.CheckID("version", cmd.Version); err != nil {
		return err
	}
	cur, err := e.versions.Current(cmd.Artifact)
	if err != nil {
		return err
	}
	order := 1
	if cur != nil {
		if order, err = trust.CompareVersions(cmd.Version, cur.Version); err != nil {
			return err
		}
		if order < 0 && cmd.Artifact != api.PatchesArtifact { // for patch sets, package versions are compared instead
			return api.Failf(api.ErrorDowngrade, "%s %s is older than the installed %s", cmd.Artifact, cmd.Version, cur.Version)
		}
	}
	target, err := e.verifiedTarget(ctx, t, cmd.Version)
	if err != nil {
		return err
	}
	if order == 0 {
		switch ok, err := e.isInstalledAsSigned(ctx, t.log, target, cur); {
		case err != nil:
			return err
		case ok:
			t.Install = &install.Progress{New: *cur}
			return e.finishWithoutChange(ctx, t)
		}
	}
	record, err := e.ensurePayload(ctx, t, target, cur)
	if err != nil {
		return err
	}
	if cur != nil {
		record.Newest = cur.Newest
	}
	return e.startInstall(ctx, t, record, cur)
}

// isInstalledAsSigned checks the machine, and reports whether it really has the signed version of target. It reports false if
// the version's files have been removed or changed, so that it is installed again.
func (e *Executor) isInstalledAsSigned(ctx context.Context, log hclog.Logger, target trust.Target, cur *versions.Record) (bool, error) {
	if _, signed := target.Content(); cur.SHA256 != "" && cur.SHA256 != signed {
		return false, api.Failf(api.ErrorVerify, "the installed %s %s differs from the signed one; publish the new content with a higher version", cur.Name, cur.Version)
	}
	r := *cur
	r.Install = target.Custom.Install
	switch err := e.engine.CheckInstalled(ctx, r, log); {
	case err == nil:
		log.Info("version already installed")
		return true, nil
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case api.ClassOf(err) != "":
		return false, err // a new install would fail too
	default:
		log.Warn("installed version differs from the signed one, installing it again", telemetry.KeyError, err)
		return false, nil
	}
}

// startInstall installs the downloaded payload. The engine verifies it once more when it takes it from the download store,
// because other programs on this machine may have changed the store.
func (e *Executor) startInstall(ctx context.Context, t *task, record versions.Record, cur *versions.Record) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if cur != nil && cur.SHA256 == "" {
		cur = nil // the current version's files have been deleted, so a rollback is not possible
	}
	t.Install = &install.Progress{New: record, Old: cur}
	return e.continueInstall(ctx, t)
}

// containersStop is how long the change of a Compose project keeps the applications' locks. They are released that early
// because the install waits for the new containers, and one of them may need its lock to start.
const containersStop = time.Minute

// startsApplication reports whether an install starts containers or restarts services, and waits for them.
func startsApplication(how *api.Install) bool {
	return how != nil && len(how.Images)+len(how.Services()) > 0
}

// continueInstall continues the install from its recorded progress until it finishes.
func (e *Executor) continueInstall(ctx context.Context, t *task) error {
	e.setPhase(t, api.PhaseInstalling)
	r := t.Install.New
	freeing := time.AfterFunc(math.MaxInt64, e.holds.Free)
	defer freeing.Stop()
	job := &install.Job{
		Progress: *t.Install, OnlyNewer: t.cmd.OnlyNewer, Log: t.log, Afford: e.newPackageCheck(t),
		Fill: func(w io.Writer) error { return e.fetcher.CopyPayload(w, &r) },
		Link: func(path string) (bool, error) { return e.fetcher.LinkPayload(path, &r) },
		Save: func(p *install.Progress) error {
			progress := *p
			before := t.Install
			t.Install = &progress
			err := e.journal.Save(t.Entry)
			if err == nil {
				return nil
			}
			t.Install = before
			if before.Begun() {
				err = fmt.Errorf("%w: %w", errNotJournalled, err)
			}
			return err
		},
		Stop:       t.agent.Done(),
		NoReboot:   !e.allowReboot,
		WindowOpen: func() bool { return e.windowOpen(t) },
		SkipsEmpty: t.terms.SkipsEmpty,
		// The steps of a rollback must agree on the answer.
		RollbackStaysUp: sync.OnceValue(func() string { return e.obstaclesToRollback(context.WithoutCancel(ctx), t).String() }),
		// A service may need its lock to start.
		RestartsOutdated: func() { freeing.Reset(containersStop) },
		Watch: func(s install.Stage) {
			t.log.Debug("install stage", "stage", string(s))
			e.setPhase(t, phaseOf(s))
			if s == install.StageApplying || s == install.StageReverting { // these stages never wait for a lock
				freeing.Stop() // the timer of an earlier stage must not free the locks in the middle of this one
				e.takeLocks(t)
				if startsApplication(r.Install) || (t.Install.Old != nil && startsApplication(t.Install.Old.Install)) {
					freeing.Reset(containersStop)
				}
			} else if phaseOf(s) == api.PhaseChecking { // a health check may need the application to be working
				e.freeLocks(t)
			}
		},
		BeforeRestart: func(ctx context.Context, undo bool) error {
			if undo && t.BeganEarly && !e.windowOpen(t) {
				return errWindowClosed
			}
			if undo {
				if err := e.deferReboot(t, e.comeback().Fatal()); err != nil { // nothing else may keep a machine from leaving a bad version
					return err
				}
				e.reportStepToNodes(ctx, t, api.Change{Phase: api.PhaseRebooting})
				return nil
			}
			err := e.beforeChange(ctx, t, api.PhaseRebooting)
			if err == nil && t.Install.Confirmed {
				e.recordNetworkBeforeReboot(context.WithoutCancel(ctx), t, r.Install)
			}
			return err
		},
	}
	if job.Stage == install.StageNew && installsPatchSet(t.Entry) {
		job.Excluded = e.excluded()
	}
	job.Confirm = func(ctx context.Context, mustReachNode bool) error {
		return e.confirmByContact(ctx, t, job, mustReachNode)
	}
	err := e.blameChangeOrOutage(t, e.runJob(ctx, t, job))
	t.routeDue = time.Time{}
	if errors.Is(err, errPostponed) && t.Install.Confirmed && t.Install.Trial.Repeats == 0 {
		t.routeDue = time.Now().Add(routePause)
	}
	if errors.Is(err, patches.ErrUnchanged) {
		return e.skipPatchSet(ctx, t, job, err)
	}
	if out := job.Output(); out != "" {
		t.Log = &api.ExecutionLog{Stdout: secreturl.Redact(out)}
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			t.Log.ExitCode = new(failed.ExitCode())
		}
	}
	if t.Install.Patches != nil {
		if t.Log == nil {
			t.Log = &api.ExecutionLog{}
		}
		t.Log.Patches = t.Install.Patches
	}
	stopped := err != nil && ctx.Err() != nil
	agentStops := err != nil && t.agent.Err() != nil
	if errors.Is(err, install.ErrRestart) || errors.Is(err, errNotJournalled) || errors.Is(err, errPostponed) || errors.Is(err, errLinkAtFault) || agentStops {
		return err
	}
	if t.repair != nil { // an automatic rollback sends no report that could carry a scan
		e.ScanSoon()
	} else if changesPackages(r.Install) && t.Install.Begun() {
		e.scanAfterChange(ctx, t)
	}
	if err != nil && !stopped && (install.ClassOf(err) == api.ErrorVerify || errors.Is(err, p2p.ErrDisk)) {
		// Do not serve a payload that differs from the signed one.
		if err := e.fetcher.RemovePayload(&r); err != nil {
			t.log.Warn("removing the payload failed", telemetry.KeyError, err)
		}
	}
	return err
}

// runJob runs an install: it stages (prepares) the new version, and then changes the machine. Staging records the machine's
// state, so the task normally first takes the exclusive right to change the machine. Patch sets and bundles with images download
// while they stage, and therefore stage without that right. If their change has to wait, they download ahead of time.
func (e *Executor) runJob(ctx context.Context, t *task, job *install.Job) error {
	how := job.New.Install
	e.update(func() {
		t.payload = how.Kind()
		t.pulls = how != nil && len(how.Images) > 0
	})
	job.Begin = func() error {
		if t.terms.FetchAhead && t.Prefetched && job.Skipped > t.Skipped {
			return api.Failf(api.ErrorNetwork, "a repository no longer answers, although it did when the packages were fetched")
		}
		err := e.beforeChange(ctx, t, api.PhaseInstalling)
		if job.Stage != install.StageStaged { // only a dpkg repair begins, so the command stays cancellable
			e.update(func() { t.applyEvent(repairBegins) })
			e.freeLocks(t) // a download of hours may follow
		} else if err == nil {
			e.recordNetwork(context.WithoutCancel(ctx), t, how)
		}
		return err
	}
	if job.Begun() {
		return e.engine.Run(ctx, job)
	}
	if err := e.checkStillNeeded(ctx, t, job); err != nil {
		return err
	}
	t.lacksParts = !t.Prefetched && how != nil && (how.Kind() == api.InstallPatches || len(how.Images) > 0)
	if t.lacksParts && len(how.Images) > 0 {
		if err := e.checkImagesFit(ctx, t, how.Images); err != nil {
			return err
		}
	}
	if t.lacksParts && (t.terms.Turn || e.whyChangeWaits(t) != nil) {
		err := e.downloadAhead(ctx, t, job)
		if err != nil && (ctx.Err() != nil || !errors.Is(err, patchset.ErrUnfinished)) { // half-installed packages are repaired during the change, which then downloads
			return err
		}
		t.Prefetched = err == nil
		t.lacksParts = err != nil
	}
	if t.lacksParts && e.whyChangeWaits(t) == nil {
		return e.stageAndRun(ctx, t, job)
	}
	if err := e.claimMachine(t); err != nil {
		return err
	}
	return e.engine.Run(ctx, job)
}

// downloadAhead downloads the packages or images of an install, and does not change the machine.
func (e *Executor) downloadAhead(ctx context.Context, t *task, job *install.Job) error {
	e.setPhase(t, api.PhaseDownloading)
	return e.downloadIfAllowed(ctx, t, func() error {
		skipped, err := e.stageCopy(ctx, job, job.Afford)
		t.Skipped = skipped
		return err
	})
}

// stageCopy downloads the files of an install by staging (preparing) a copy of job. It returns the number of package repositories
// that were skipped. If the machine turns out to need no change, job takes over the copy's progress.
func (e *Executor) stageCopy(ctx context.Context, job *install.Job, afford patchset.Afford) (skipped int, err error) {
	ahead := &install.Job{Progress: job.Progress, Log: job.Log, Afford: afford, Fill: job.Fill, NoReboot: job.NoReboot, SkipsEmpty: job.SkipsEmpty}
	err = e.engine.Prefetch(ctx, ahead)
	if errors.Is(err, patches.ErrUnchanged) {
		job.Progress = ahead.Progress
	}
	return ahead.Skipped, err
}

// stageAndRun runs an install that downloads during its preparation (staging). The task takes the exclusive right to change the
// machine only after staging. If another command has changed the machine meanwhile, the attempt ends with errPostponed, and the
// next attempt stages again.
func (e *Executor) stageAndRun(ctx context.Context, t *task, job *install.Job) error {
	changes := func() int {
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.changes
	}
	before := changes()
	begin := job.Begin
	done, err := e.beginDownloading(ctx, t)
	if err != nil {
		return err
	}
	defer done(false)
	job.Downloaded = func() {
		done(true)
		t.Prefetched = true
		t.lacksParts = false
		t.Skipped = job.Skipped
	}
	job.Begin = func() error {
		if err := e.claimMachine(t); err != nil {
			return err
		}
		if changes() != before {
			return e.postponeChange(t)
		}
		return begin()
	}
	return e.engine.Run(ctx, job)
}

// errNotJournalled says that a started install could not record its progress. The command
// is not finished: it continues from the last record at the agent's next start.
var errNotJournalled = errors.New("the journal cannot record the progress of an install")

// phaseOf maps a stage of the install to the phase that operators see.
func phaseOf(s install.Stage) api.Phase {
	switch s {
	case install.StageVerifying, install.StageProving, install.StageChecking, install.StageCommitting, install.StageCleaning:
		return api.PhaseChecking
	case install.StageReverting, install.StageRevertRebooting, install.StageRevertVerifying, install.StageFailing:
		return api.PhaseReverting
	default:
		return api.PhaseInstalling
	}
}
