package execute

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/telemetry"
	"redflag/p2p"
	"redflag/trust"
)

// install installs the version that the command names. Every step can be repeated: after
// a crash the command starts again and finds the steps that are done.
func (e *Executor) install(ctx context.Context, log hclog.Logger, en *journal.Entry) error {
	if en.Install != nil {
		return e.continueInstall(ctx, log, en)
	}
	cmd := en.Command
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
	target, err := e.verify(ctx, log, cmd)
	if err != nil {
		return err
	}
	if order == 0 {
		if ok, err := e.present(ctx, log, target, cur); ok || err != nil {
			return err
		}
	}
	record, err := e.obtain(ctx, log, en, target, cur)
	if cur != nil {
		record.Newest = cur.Newest
	}
	if err != nil {
		if !errors.Is(context.Cause(ctx), context.Canceled) { // the agent keeps running, and may never reach an install that cleans up
			e.prune(log, cmd.Artifact, target.Custom.InfoHash)
		}
		return err
	}
	return e.startInstall(ctx, log, en, record, cur)
}

// present checks the machine, and reports whether it has the signed version of target. A
// version that has been removed or changed since is installed again.
func (e *Executor) present(ctx context.Context, log hclog.Logger, target trust.Target, cur *versions.Record) (bool, error) {
	if _, signed := target.Content(); cur.SHA256 != "" && cur.SHA256 != signed {
		return false, api.Failf(api.ErrorVerify, "the installed %s %s differs from the signed one; publish the new content with a higher version", cur.Name, cur.Version)
	}
	r := *cur
	r.Install = target.Custom.Install
	switch err := e.engine.Holds(ctx, r, log); {
	case err == nil:
		log.Info("version already installed")
		e.prune(log, cur.Name)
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

// obtain downloads the payload of target, as a delta if possible. It returns the record
// of the version, which says how the payload is stored.
func (e *Executor) obtain(ctx context.Context, log hclog.Logger, en *journal.Entry, target trust.Target, cur *versions.Record) (versions.Record, error) {
	record := recordOf(target)
	if d, ok := e.findDelta(ctx, log, target, cur); ok {
		err := e.downloadDelta(ctx, log, en, d, cur)
		if err == nil {
			record.InfoHash, record.Coding = d.Custom.InfoHash, d.Custom.Coding
			return record, nil
		}
		if ctx.Err() != nil {
			return record, context.Cause(ctx)
		}
		log.Warn("delta not used, downloading the whole payload", "from_version", cur.Version, telemetry.KeyError, err)
		if err := e.payloads.Remove(d.Custom.InfoHash); err != nil {
			log.Warn("removing the delta failed", telemetry.KeyError, err)
		}
	}
	return record, e.download(ctx, log, en, target)
}

// verify returns the signed target for the command.
func (e *Executor) verify(ctx context.Context, log hclog.Logger, cmd api.Command) (t trust.Target, err error) {
	e.setPhase(api.PhaseVerifying)
	err = e.retry(ctx, log, func() error {
		t, err = e.targets.Target(ctx, api.TargetPath(cmd.Artifact, cmd.Version))
		return err
	})
	if err != nil {
		return t, err
	}
	if cmd.Kind == api.KindUpdateAgent && t.Custom.Install.Kind() != api.InstallSelf {
		return t, api.Failf(api.ErrorVerify, "%s %s was not signed as a version of the agent; publish it with --type self", cmd.Artifact, cmd.Version)
	}
	if t.Custom.Name != cmd.Artifact || t.Custom.Version != cmd.Version {
		return t, api.Failf(api.ErrorVerify, "the signed target is %s %s, the command names %s %s",
			t.Custom.Name, t.Custom.Version, cmd.Artifact, cmd.Version)
	}
	here, err := e.machineFor(cmd.Artifact)
	if err != nil {
		return t, err
	}
	if err := t.AppliesTo(here); err != nil {
		return t, err
	}
	log.Info("signature verified", "sha256", t.SHA256, "length", t.Length)
	return t, nil
}

// machineFor adds the installed version of an artifact to the facts about this machine.
func (e *Executor) machineFor(artifact string) (trust.Machine, error) {
	m, err := e.machine()
	if err != nil {
		return trust.Machine{}, err
	}
	out := trust.Machine{OS: m.OS, Arch: m.Arch, Labels: m.Labels}
	if cur, err := e.versions.Current(artifact); err == nil && cur != nil {
		out.Installed = cur.Version
	}
	return out, nil
}

// download completes the payload in the swarm's store.
func (e *Executor) download(ctx context.Context, log hclog.Logger, en *journal.Entry, t trust.Target) error {
	e.setPhase(api.PhaseDownloading)
	length, _ := t.Content()
	if err := e.payloads.MakeRoom(spaceFor(t), t.Custom.InfoHash); err != nil {
		log.Warn("removing payloads of other versions failed", telemetry.KeyError, err)
	}
	before := en.Transfer // by earlier attempts
	began := time.Now()
	err := e.retry(ctx, log, func() error {
		got, err := e.fetch(ctx, t, before)
		moved := got.Done > before.Done // count verified bytes only: corrupt data is no progress
		before = addTransfers(before, got)
		if err != nil && moved {
			return &progressError{err}
		}
		return err
	})
	if err == nil {
		before.Saved = max(0, length-t.Length)
	}
	en.Transfer = before
	if err != nil {
		return err
	}
	log.Info("payload downloaded", "length", t.Length, "from_peers", before.FromPeers,
		"from_nodes", before.FromNodes, "from_fallback", before.FromFallback, "saved", before.Saved, "took", time.Since(began).Round(time.Millisecond).String())
	return e.journal.Save(en)
}

// spaceFor returns the disk space in bytes that the download and the install of t take
// together: the download, the copy that the installer verifies, and what it unpacks.
func spaceFor(t trust.Target) int64 {
	length, _ := t.Content()
	space := t.Length + length
	if c := t.Custom.Coding; c != nil && c.Method == api.CodingDelta {
		space += length // the payload is rebuilt before the installer copies it
	}
	if how := t.Custom.Install; how != nil {
		space += how.UnpackedSize
	}
	return space
}

// fetch makes one attempt. It gives up after networkTimeout without new data.
func (e *Executor) fetch(ctx context.Context, t trust.Target, before api.Transfer) (api.Transfer, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stalled := fmt.Errorf("no data received for %s", e.networkTimeout)
	watch := time.AfterFunc(e.networkTimeout, func() { stop(stalled) })
	defer watch.Stop()
	var last api.Transfer
	got, err := e.payloads.Fetch(ctx, t, func(now api.Transfer) {
		if now.Done != last.Done {
			watch.Reset(e.networkTimeout)
		}
		last = now
		e.setTransfer(addTransfers(before, now))
	})
	if err == nil {
		return got, nil
	}
	if errors.Is(context.Cause(ctx), stalled) {
		return got, api.Failf(api.ErrorNetwork, "download: %w", stalled)
	}
	if c := install.ClassOf(err); c == api.ErrorDisk || c == api.ErrorVerify {
		return got, fmt.Errorf("download: %w", err)
	}
	return got, api.Failf(api.ErrorNetwork, "download: %w", err)
}

// addTransfers adds the traffic of two attempts. Total and Done are the larger of the
// two, since both attempts work on the same file.
func addTransfers(before, now api.Transfer) api.Transfer {
	sum := before
	sum.Add(now)
	sum.Total, sum.Done, sum.Saved = max(before.Total, now.Total), max(before.Done, now.Done), now.Saved
	return sum
}

// startInstall installs the downloaded payload. The engine copies it out of the swarm's
// store and verifies the copy, because other programs on this machine may have changed
// the store.
func (e *Executor) startInstall(ctx context.Context, log hclog.Logger, en *journal.Entry, record versions.Record, cur *versions.Record) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if cur != nil && cur.SHA256 == "" {
		cur = nil // its files have been deleted, so a rollback is not possible
	}
	en.Install = &install.Progress{New: record, Old: cur}
	return e.continueInstall(ctx, log, en)
}

// continueInstall continues the install from its recorded progress until it finishes.
func (e *Executor) continueInstall(ctx context.Context, log hclog.Logger, en *journal.Entry) error {
	e.setPhase(api.PhaseInstalling)
	r := en.Install.New
	job := &install.Job{
		Progress: *en.Install, Log: log,
		Fill: func(w io.Writer) error { return e.copyPayload(w, &r) },
		Save: func(p *install.Progress) error {
			progress, before := *p, en.Install
			en.Install = &progress
			err := e.journal.Save(en)
			if err == nil {
				return nil
			}
			en.Install = before
			if before.Begun() {
				err = fmt.Errorf("%w: %w", errNotJournalled, err)
			}
			return err
		},
		Stop: e.stopping,
		Watch: func(s install.Stage) {
			log.Debug("install stage", "stage", string(s))
			e.setPhase(phaseOf(s))
		},
		Begin:        func() error { return e.pointOfNoReturn(ctx, en, api.PhaseInstalling) },
		BeforeReboot: func(ctx context.Context) { e.announce(ctx, en, api.Change{Phase: api.PhaseRebooting}) },
		AwaitWindow:  func(ctx context.Context) error { return e.awaitWindow(ctx, log, en) },
	}
	err := e.engine.Run(ctx, job)
	if out := job.Output(); out != "" {
		en.Log = &api.ExecutionLog{Stdout: out}
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			en.Log.ExitCode = new(failed.ExitCode())
		}
	}
	if en.Install.Patches != nil {
		if en.Log == nil {
			en.Log = &api.ExecutionLog{}
		}
		en.Log.Patches = en.Install.Patches
	}
	stopped := err != nil && ctx.Err() != nil
	held := false // by the end of the agent, which ctx may hear of a moment later
	select {
	case <-e.stopping:
		held = err != nil
	default:
	}
	if errors.Is(err, install.ErrRestart) || errors.Is(err, errNotJournalled) || held {
		return err
	}
	if r.Install.Kind() == api.InstallPatches && en.Install.Begun() {
		// Scan after a patch set or its rollback, so that the operator does not have to request a scan.
		if inv := e.inventory(ctx, log); ctx.Err() == nil {
			en.Inventory = inv
		}
	}
	if err != nil && !stopped && (install.ClassOf(err) == api.ErrorVerify || errors.Is(err, p2p.ErrDisk)) {
		// Do not serve a payload that differs from the signed one.
		if err := errors.Join(e.payloads.Remove(r.InfoHash), e.contents.remove(&r)); err != nil {
			log.Warn("removing the payload failed", telemetry.KeyError, err)
		}
	}
	if err != nil && (install.ClassOf(err) == api.ErrorDisk || errors.Is(err, errAbandoned)) {
		e.prune(log, r.Name, r.InfoHash) // the next attempt can use the download
	} else {
		e.prune(log, r.Name)
	}
	return err
}

// copyPayload writes the payload of a version, and returns an error unless it is the signed one.
func (e *Executor) copyPayload(w io.Writer, r *versions.Record) error {
	src, err := e.contents.open(r)
	if err != nil {
		return err
	}
	defer src.Close()
	return trust.CopyVerified(w, src, r.Length, r.SHA256)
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

func recordOf(t trust.Target) versions.Record {
	length, sum := t.Content()
	return versions.Record{
		Name: t.Custom.Name, Version: t.Custom.Version, FileName: t.Custom.FileName,
		Length: length, SHA256: sum, InfoHash: t.Custom.InfoHash, Coding: t.Custom.Coding, Install: t.Custom.Install,
	}
}

// prune removes versions and payloads that are no longer needed, except for the info
// hashes in keepToo. Errors are only logged, because the install itself is done.
func (e *Executor) prune(log hclog.Logger, name string, keepToo ...string) {
	if err := e.versions.Prune(name); err != nil {
		log.Warn("removing old versions failed", telemetry.KeyError, err)
	}
	keep, err := e.versions.Payloads()
	if err == nil {
		err = errors.Join(e.payloads.Retain(append(keep, keepToo...)), e.contents.retain())
	}
	if err != nil {
		log.Warn("removing old payloads failed", telemetry.KeyError, err)
	}
}
