package install

import (
	"cmp"
	"context"

	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/trust"
)

// A version that is signed with api.Install.Irreversible stays, whatever fails. Only a boot loader, or the binary that starts
// an updated agent, may still return to the old version, because the new one has not started.

// PointOfNoReturn is the reason why such a version is not rolled back.
const PointOfNoReturn = "it is marked as a point of no return (--no-rollback)"

// ErrIrreversible from Keep says that the failed version stays. It wraps ErrNoRollback.
var ErrIrreversible error = irreversibleError{}

type irreversibleError struct{}

func (irreversibleError) Error() string {
	return "the machine has not undone the update, because " + PointOfNoReturn
}

func (irreversibleError) Unwrap() error { return ErrNoRollback }

// IsIrreversible reports whether r is a version that must never be undone. r may be nil.
func IsIrreversible(r *versions.Record) bool {
	return r != nil && r.Install != nil && r.Install.Irreversible
}

// CrossesPointOfNoReturn reports whether an irreversible version lies between r and an earlier version.
func CrossesPointOfNoReturn(r *versions.Record, earlier string) bool {
	if r == nil || r.Install == nil || r.Install.NoReturnBefore == "" {
		return false
	}
	order, err := trust.CompareVersions(earlier, r.Install.NoReturnBefore)
	return err != nil || order < 0
}

// MustStay reports whether the job installs a version that must never be undone, or skips one. A failed rollback to such a
// version may be undone.
func (p *Progress) MustStay() bool {
	skips := p.Old != nil && CrossesPointOfNoReturn(&p.New, p.Old.Version)
	return (IsIrreversible(&p.New) || skips) && !p.IsRollback && !p.Earlier
}

// revertOrKeep undoes a failed install, unless its version must stay.
func (e *Engine) revertOrKeep(ctx context.Context, how Installer, job *Job) error {
	if !job.MustStay() {
		return how.Revert(ctx, job)
	}
	if k, ok := how.(Keeper); ok {
		return k.Keep(ctx, job)
	}
	if kind := job.Spec().Kind(); kind == api.InstallFile || kind == api.InstallArchive { // nothing of it runs before the switch
		return ErrIrreversible
	}
	// An install that has failed halfway may have migrated data, so no later rollback may return to the version before it.
	return cmp.Or(e.Store.SwitchTo(job.New.Name, job.New.FolderName()), ErrIrreversible)
}
