package execute

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/telemetry"
	"redflag/trust"
)

// obtain returns the record of target's version, which says how its payload is stored. It downloads the
// payload unless an earlier attempt has.
func (e *Executor) obtain(ctx context.Context, t *task, target trust.Target, cur *versions.Record) (versions.Record, error) {
	if f := t.Fetched; f != nil && f.Target.SHA256 == target.SHA256 && e.contents.has(&f.Record) {
		f.Target, f.Record.Install = target, target.Custom.Install
		return f.Record, nil
	}
	t.Fetching = &target
	e.save(t)
	var record versions.Record
	helps := func(ctx context.Context) bool {
		if e.mirror.OnStick(ctx, fileOf(target)) {
			return true
		}
		_, _, isBase := e.stickBase(ctx, target, cur)
		return isBase
	}
	err := e.mirror.AgainIfImported(ctx, helps, func(ctx context.Context) (err error) {
		record, err = e.downloadVersion(ctx, t, target, cur)
		return err
	})
	if err != nil {
		return record, err
	}
	if x := t.Transfer; x.FromPeers+x.FromNodes+x.FromFallback > 0 {
		e.meter.Got(target.Length)
	}
	t.Fetching = nil
	t.Fetched = &journal.Fetched{Target: target, Record: record}
	return record, e.journal.Save(t.Entry)
}

// downloadVersion downloads the payload of target, as a delta if possible.
func (e *Executor) downloadVersion(ctx context.Context, t *task, target trust.Target, cur *versions.Record) (versions.Record, error) {
	if record, ok := e.fromOwnBinary(t, target); ok {
		return record, nil
	}
	if record, ok, err := e.fromStick(ctx, t, target); ok || err != nil {
		return record, err
	}
	record := recordOf(target)
	d, base, ok := e.chooseDelta(ctx, t, target, cur)
	if ok {
		err := e.downloadDelta(ctx, t, d, base)
		if err == nil {
			record.InfoHash, record.Coding = d.Custom.InfoHash, d.Custom.Coding
			return record, nil
		}
		if ctx.Err() != nil {
			return record, context.Cause(ctx)
		}
		if e.failedByOutage(t, err) {
			return record, err
		}
		t.Transfer.Saved = 0
		why, level := fetch.NoDelta(err), hclog.Warn
		if why.Off+why.FastLink > 0 { // as intended
			level = hclog.Info
		}
		t.Transfer.Add(api.Transfer{NoDelta: why})
		t.log.Log(level, "delta not used, downloading the whole payload", "from_version", base.Version, telemetry.KeyError, err)
		if err := e.payloads.Remove(d.Custom.InfoHash); err != nil {
			t.log.Warn("removing the delta failed", telemetry.KeyError, err)
		}
	}
	if ctx.Err() != nil {
		return record, context.Cause(ctx)
	}
	if err := e.follow(ctx, t, target, cur); err != nil {
		return record, err
	}
	defer e.mirror.FetchesWhole(record.SHA256, false)
	if borrowed, ok := e.borrow(ctx, t, target); ok {
		return borrowed, nil
	}
	return record, e.download(ctx, t, target)
}

// verify returns the signed target for a version of the command's artifact, if it is for this machine.
func (e *Executor) verify(ctx context.Context, t *task, version string) (trust.Target, error) {
	e.setPhase(t, api.PhaseVerifying)
	name := t.cmd.Artifact
	target, err := e.lookUp(ctx, t, api.TargetPath(name, version))
	if err != nil {
		return target, err
	}
	if t.cmd.Kind == api.KindUpdateAgent && target.Custom.Install.Kind() != api.InstallSelf {
		return target, api.Failf(api.ErrorVerify, "%s %s was not signed as a version of the agent; publish it with --type self", name, version)
	}
	if target.Custom.Name != name || target.Custom.Version != version {
		return target, api.Failf(api.ErrorVerify, "the signed target is %s %s, the command names %s %s",
			target.Custom.Name, target.Custom.Version, name, version)
	}
	here, err := e.machineFor(name)
	if err != nil {
		return target, err
	}
	if err := target.AppliesTo(here); err != nil {
		return target, err
	}
	t.log.Info("signature verified", "sha256", target.SHA256, "length", target.Length)
	return target, nil
}

// lookUp returns the signed target at path. A command that has its payload, or a part, looks again after a wait, because
// a key may have been revoked since. If it reaches no node then, the signatures that it has checked count,
// unless the machine has seen the version's withdrawal.
func (e *Executor) lookUp(ctx context.Context, t *task, path string) (target trust.Target, err error) {
	fetched := t.Fetched != nil && t.Fetched.Target.Path == path
	if fetched && e.offline() {
		return t.Fetched.Target, e.targets.CheckWithdrawn(path)
	}
	look := func() error {
		return e.retry(ctx, t, func() (err error) {
			if begun := t.Fetching; begun != nil && begun.Path == path && e.offline() {
				target = *begun
				return e.targets.CheckWithdrawn(path)
			}
			if target, err = e.targets.Target(ctx, path); fetched && errors.Is(err, trust.ErrUnavailable) {
				target, err = t.Fetched.Target, nil
			}
			return err
		})
	}
	if fetched {
		err = look()
	} else {
		err = e.withLink(ctx, t, look)
	}
	return target, err
}

// machineFor adds the installed version of an artifact to the facts about this machine.
func (e *Executor) machineFor(artifact string) (trust.Machine, error) {
	m, err := e.machine()
	if err != nil {
		return trust.Machine{}, err
	}
	out := trust.Machine{OS: m.OS, Arch: m.Arch, Labels: m.Labels}
	if cur, err := e.versions.Current(artifact); err == nil && cur != nil && !cur.FirstBinary() {
		out.Installed = cur.Version
	}
	return out, nil
}

// download completes the payload in the swarm's store.
func (e *Executor) download(ctx context.Context, t *task, target trust.Target) error {
	e.setPhase(t, api.PhaseDownloading)
	length, sum := target.Content()
	done, err := e.useLink(ctx, t)
	if err != nil {
		return err
	}
	defer done()
	ticket, err := e.payFor(ctx, t, target)
	if err != nil {
		return err
	}
	defer ticket.End()
	if c := target.Custom.Coding; c == nil || c.Method != api.CodingDelta {
		e.mirror.FetchesWhole(sum, true)
	}
	if err := e.makeRoom(t, target, 0); err != nil {
		return err
	}
	before := t.Transfer // by earlier attempts
	began := time.Now()
	err = e.retry(ctx, t, func() error {
		got, err := e.fetch(ctx, t, target, before)
		moved := got.Done > before.Done // count verified bytes only: corrupt data is no progress
		before = addTransfers(before, got)
		if err != nil && moved {
			return &progressError{err}
		}
		return err
	})
	if err == nil {
		before.Saved = max(0, length-target.Length)
	}
	t.Transfer = before
	if err != nil {
		return err
	}
	t.log.Info(telemetry.MessagePayloadDownloaded, "length", target.Length, "from_peers", before.FromPeers,
		"from_nodes", before.FromNodes, "from_fallback", before.FromFallback, "saved", before.Saved, "took", time.Since(began).Round(time.Millisecond).String())
	return e.journal.Save(t.Entry)
}

// spaceFor returns the disk space in bytes that the download and the install of target take
// together: the download, the copy that the installer verifies, and what it unpacks.
func spaceFor(target trust.Target) int64 {
	length, _ := target.Content()
	space := target.Length + length
	if c := target.Custom.Coding; c != nil && c.Method == api.CodingDelta {
		space += length // the payload is rebuilt before the installer copies it
	}
	if how := target.Custom.Install; how != nil {
		space += how.UnpackedSize
	}
	return space
}

// fetch makes one attempt. It gives up after networkTimeout without new data.
func (e *Executor) fetch(ctx context.Context, t *task, target trust.Target, before api.Transfer) (api.Transfer, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stalled := fmt.Errorf("no data received for %s", e.networkTimeout)
	watch := time.AfterFunc(e.networkTimeout, func() { stop(stalled) })
	defer watch.Stop()
	var last api.Transfer
	got, err := e.payloads.Fetch(ctx, target, func(now api.Transfer) {
		if now.Done != last.Done {
			watch.Reset(e.networkTimeout)
		}
		last = now
		e.setTransfer(t, addTransfers(before, now))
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
