package execute

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/trust"
)

// maxVersionsBack is how many signed versions a machine may roll back from the newest version it has had,
// when it has to download the earlier version. Without this limit, a stolen node could roll the machine
// back to the oldest version that was ever signed.
const maxVersionsBack = 5

// rollback installs the previous version of an artifact again, and runs its health checks. It downloads that version if the
// machine has no intact copy.
func (e *Executor) rollback(ctx context.Context, t *task) error {
	name := t.cmd.Artifact
	if err := api.CheckID("artifact", name); err != nil {
		return err
	}
	cur, err := e.versions.Current(name)
	if err != nil {
		return err
	}
	if undoes := t.cmd.Undoes; undoes != "" && (cur == nil || cur.Version != undoes) {
		t.log.Info("nothing to roll back: the machine does not have the version", "version", undoes)
		return e.finishWithoutChange(ctx, t)
	}
	if err := e.patches.CheckRollback(cur); err != nil {
		return err
	}
	if t.repair != nil && t.repair.Removes {
		return e.removeFirstVersion(ctx, t)
	}
	if t.cmd.Undoes != "" && e.agentWasReplaced(cur) {
		return api.Failf(api.ErrorDowngrade, "the machine runs an agent that something else has installed since %s, and keeps it", cur.Version)
	}
	if cur != nil && (cur.AwaitsHooks || t.OnlyHooks) && t.cmd.Undoes == "" && cmp.Or(t.cmd.Version, cur.Version) == cur.Version {
		t.OnlyHooks = true
		if err := e.journal.Save(t.Entry); err != nil {
			return err
		}
		t.Log = &api.ExecutionLog{Stdout: "the last rollback, to " + cur.Version + ", had failed in a hook: this one only runs the hooks again\n"}
		return e.beforeChange(ctx, t, api.PhaseInstalling)
	}
	if install.IsIrreversible(cur) {
		return irreversibleError(cur)
	}
	prev, err := e.versions.Previous(name)
	if err != nil {
		return err
	}
	withdrawn := prev != nil && e.isWithdrawn(ctx, prev)
	if withdrawn && install.IsIrreversible(prev) {
		return irreversibleError(prev)
	}
	tooEarly := prev != nil && install.CrossesPointOfNoReturn(cur, prev.Version)
	if (prev == nil || withdrawn || tooEarly) && cur != nil && t.cmd.ReturnTo != "" {
		return e.installEarlierVersion(ctx, t, cur)
	}
	if tooEarly {
		return crossingError(cur, prev.Version)
	}
	if withdrawn {
		return api.Failf(api.ErrorNoPrevious, "%s %s, the version before the current one, was withdrawn", name, prev.Version)
	}
	if prev == nil {
		return api.Failf(api.ErrorNoPrevious, "there is no version of %s before the current one", name)
	}
	if v := t.cmd.Version; v != "" && v != prev.Version {
		return api.Failf(api.ErrorNoPrevious, "version %s of %s is not kept; a rollback goes to %s", v, name, prev.Version)
	}
	if err := e.versions.Intact(prev); err != nil {
		t.log.Warn("kept version differs from the signed one, downloading it again", telemetry.KeyError, err)
		if err := e.downloadAgain(ctx, t, prev); err != nil {
			return fmt.Errorf("version %s has been changed on this machine's disk, and downloading it again failed: %w", prev.Version, err)
		}
	}
	prev.Newest = newestOf(cur)
	prev.AwaitsHooks = false
	t.Install = &install.Progress{New: *prev, Old: cur, IsRollback: true}
	if t.repair != nil && !t.repair.Kernel {
		t.Install.Victims = t.repair.Victims
		t.Install.KernelWaits = !e.windowOpen(t)
	}
	return e.continueInstall(ctx, t)
}

// irreversibleError refuses a rollback that would undo the version r.
func irreversibleError(r *versions.Record) error {
	return api.Failf(api.ErrorNoPrevious, "%s %s cannot be undone, because %s; roll out a later version that fixes it", r.Name, r.Version, install.PointOfNoReturn)
}

// crossingError refuses a rollback from cur to a version before a point of no return.
func crossingError(cur *versions.Record, to string) error {
	return api.Failf(api.ErrorNoPrevious, "%s cannot go back from %s to %s: %s lies between them, and %s; roll out a later version that fixes it",
		cur.Name, cur.Version, to, cur.Install.NoReturnBefore, install.PointOfNoReturn)
}

// metadataWait is how long a rollback waits for the newest metadata. The time is short, because a rollback must also work
// without a link.
const metadataWait = 30 * time.Second

// isWithdrawn reports whether a kept version was withdrawn, as far as the machine can find out.
func (e *Executor) isWithdrawn(ctx context.Context, r *versions.Record) bool {
	if r.InfoHash == "" { // r only records the machine's earlier state, and was never published
		return false
	}
	path := api.TargetPath(r.Name, r.Version)
	if !e.offline() {
		ctx, cancel := context.WithTimeout(ctx, metadataWait)
		defer cancel()
		_, _ = e.targets.Target(ctx, path) // only refreshes the metadata; a kept version needs no valid signature
	}
	return e.targets.CheckWithdrawn(path) != nil
}

// installEarlierVersion downloads and installs the earlier version that a rollback names. It is used if the machine has not kept
// that version, or has never had it.
func (e *Executor) installEarlierVersion(ctx context.Context, t *task, cur *versions.Record) error {
	version := t.cmd.ReturnTo
	if err := api.CheckID("version", version); err != nil {
		return err
	}
	if install.CrossesPointOfNoReturn(cur, version) {
		return crossingError(cur, version)
	}
	target, err := e.verifiedTarget(ctx, t, version)
	if err != nil {
		return err
	}
	if err := e.checkEarlierVersion(ctx, target, cur); err != nil {
		return err
	}
	t.log.Info("the version before is not on this machine, downloading it", "version", version)
	record, err := e.ensurePayload(ctx, t, target, nil)
	if err != nil {
		return err
	}
	record.Newest = newestOf(cur)
	t.Install = &install.Progress{New: record, Old: cur, Earlier: true}
	if cur.SHA256 == "" {
		t.Install.Old = nil // the current version's files have been deleted
	}
	return e.continueInstall(ctx, t)
}

// checkEarlierVersion returns an error unless target is older than the current version, and at most maxVersionsBack signed
// versions behind the newest one that the machine has had.
func (e *Executor) checkEarlierVersion(ctx context.Context, target trust.Target, cur *versions.Record) error {
	signed, err := e.targets.Versions(ctx, target.Path)
	if err != nil {
		return err
	}
	back := 0
	to := target.Custom.Version
	for _, v := range signed {
		after, err := trust.CompareVersions(v, to)
		if err != nil {
			return err
		}
		before, err := trust.CompareVersions(v, newestOf(cur))
		if err != nil {
			return err
		}
		if after >= 0 && before < 0 {
			back++
		}
	}
	if order, err := trust.CompareVersions(to, cur.Version); err != nil || order >= 0 || back > maxVersionsBack {
		return api.Failf(api.ErrorDowngrade, "cannot roll back from %s %s to %s: the target must be an earlier version, and at most %d versions before the newest one that the machine has had, which is %s",
			cur.Name, cur.Version, to, maxVersionsBack, newestOf(cur))
	}
	return nil
}

// newestOf returns the newest version that the machine has had.
func newestOf(cur *versions.Record) string {
	if order, err := trust.CompareVersions(cur.Version, cmp.Or(cur.Newest, cur.Version)); err == nil && order > 0 {
		return cur.Version
	}
	return cmp.Or(cur.Newest, cur.Version)
}

// downloadAgain downloads the payload of a kept version, so that the engine can restore its
// files.
func (e *Executor) downloadAgain(ctx context.Context, t *task, r *versions.Record) error {
	target, err := e.verifiedTarget(ctx, t, r.Version)
	if err != nil {
		return err
	}
	if _, signed := target.Content(); signed != r.SHA256 {
		return api.Failf(api.ErrorVerify, "%s %s has since been signed with other content", r.Name, r.Version)
	}
	stored, err := e.getPayload(ctx, t, target, nil)
	if err != nil {
		return err
	}
	r.InfoHash = stored.InfoHash
	r.Coding = stored.Coding
	return nil
}
