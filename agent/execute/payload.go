package execute

import (
	"context"
	"errors"

	"redflag/agent/fetch"
	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/trust"
)

// ensurePayload downloads the payload of target, unless an earlier attempt has done so. The returned record says how the payload
// is stored. cur is the installed version, which a delta may use as its base. cur may be nil.
func (e *Executor) ensurePayload(ctx context.Context, t *task, target trust.Target, cur *versions.Record) (versions.Record, error) {
	if f := t.Fetched; f != nil && f.Target.SHA256 == target.SHA256 && e.fetcher.HasPayload(&f.Record) {
		f.Target = target
		f.Record.Install = target.Custom.Install
		return f.Record, nil
	}
	t.Fetching = &target
	e.save(t)
	record, err := e.getPayload(ctx, t, target, cur)
	if err != nil {
		if t.agent.Err() != nil { // the agent stops, and the bytes so far must still count after its next start
			e.save(t)
		}
		return record, err
	}
	t.Fetching = nil
	t.Fetched = &journal.Fetched{Target: target, Record: record}
	return record, e.journal.Save(t.Entry)
}

// getPayload gets the payload of target through the task's download job. While the task must not download, the job only looks on
// the machine and on USB sticks. If the payload is not there, the attempt ends with errPostponed.
func (e *Executor) getPayload(ctx context.Context, t *task, target trust.Target, cur *versions.Record) (versions.Record, error) {
	wanted := fetch.Payload{Target: target, Installed: cur, Executable: e.engine.Host.Executable, LocalOnly: e.whyDownloadWaits(t) != nil}
	var got fetch.Result
	get := func() (err error) {
		got, err = t.job.GetPayload(ctx, wanted)
		return err
	}
	var err error
	if wanted.LocalOnly {
		err = get()
	} else {
		err = e.downloadIfAllowed(ctx, t, get)
	}
	t.Transfer = t.job.Transfer()
	e.addPhases(t, got.Phases)
	if errors.Is(err, fetch.ErrNeedsLink) {
		return got.Record, e.endAttempt(t, needsLink)
	}
	if err == nil {
		t.log.Debug("payload is ready", "from", got.Source.String())
	}
	return got.Record, err
}

// verifiedTarget returns the signed metadata for a version of the command's artifact. It returns an error unless the metadata
// matches the command and applies to this machine.
func (e *Executor) verifiedTarget(ctx context.Context, t *task, version string) (trust.Target, error) {
	e.setPhase(t, api.PhaseVerifying)
	name := t.cmd.Artifact
	target, err := e.lookUpTarget(ctx, t, api.TargetPath(name, version))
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

// lookUpTarget returns the signed target at path. It asks a node even if the command has already downloaded the payload, because
// a key may have been revoked since. If no node answers, the function returns the target that the command has verified earlier.
// It fails if the machine knows that this version was withdrawn.
func (e *Executor) lookUpTarget(ctx context.Context, t *task, path string) (target trust.Target, err error) {
	fetched := t.Fetched != nil && t.Fetched.Target.Path == path
	if fetched && e.offline() {
		return t.Fetched.Target, e.targets.CheckWithdrawn(path)
	}
	look := func() error {
		return t.job.Retry(ctx, func() (err error) {
			if begun := t.Fetching; begun != nil && begun.Path == path && e.offline() {
				target = *begun
				return e.targets.CheckWithdrawn(path)
			}
			target, err = e.targets.Target(ctx, path)
			if fetched && errors.Is(err, trust.ErrUnavailable) {
				target = t.Fetched.Target
				return nil
			}
			return err
		})
	}
	if fetched {
		err = look()
	} else {
		err = e.downloadIfAllowed(ctx, t, func() error {
			t.job.Prepare(ctx)
			return look()
		})
	}
	return target, err
}

// machineFor returns the facts about this machine that a signed version may require: system, architecture, labels, and the
// installed version of the artifact.
func (e *Executor) machineFor(artifact string) (trust.Machine, error) {
	m, err := e.machine()
	if err != nil {
		return trust.Machine{}, err
	}
	out := trust.Machine{OS: m.OS, Arch: m.Arch, SystemArch: new(system.System).Arch(), Labels: m.Labels}
	if cur, err := e.versions.Current(artifact); err == nil && cur != nil && !cur.IsFirstBinary() {
		out.Installed = cur.Version
	}
	return out, nil
}
