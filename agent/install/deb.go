package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"redflag/agent/host/versions"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/wire/waits"
)

// DirTransaction is the directory that holds the state of a running call of the package manager.
const DirTransaction = "transaction"

// debInstaller installs a Debian package. It relies on dpkg's database, and not on RedFlag's own records, to learn
// what is installed and what a rollback must restore, because administrators and other tools install packages too.
type debInstaller struct {
	FileInstaller
	host *Host
}

func (d *debInstaller) database() dpkg.Database { return dpkg.Database{Args: d.host.Dpkg} }

// Stage checks that the package may be installed, and saves everything that a rollback needs. If the check or the saving fails,
// the install is refused.
func (d *debInstaller) Stage(ctx context.Context, job *Job) error {
	if err := d.removeWorkFiles(job); err != nil { // remove the leftovers of an install that never finished
		return err
	}
	if err := d.FileInstaller.Stage(ctx, job); err != nil {
		return err
	}
	next, err := dpkg.ReadControl(ctx, d.file(job.New))
	if err != nil {
		return err
	}
	now, err := d.database().Package(ctx, next.Package, next.Architecture)
	if err != nil {
		return err
	}
	if err := d.checkReplaceable(ctx, job, now, next); err != nil {
		return err
	}
	if err := job.CheckRoomForRollback(d.roomToInstall(job), d.database().Dir(), filepath.Join(d.database().Root(), "usr")); err != nil {
		return err
	}
	if err := d.testPackagedAgent(ctx, job, now); err != nil {
		return err
	}
	return d.saveStateBefore(ctx, job, now)
}

// roomToInstall estimates the bytes that dpkg needs for the package's unpacked files, and for a new copy of its database.
// It asks for no more than a machine has that is not degraded.
func (d *debInstaller) roomToInstall(job *Job) int64 {
	const packing, smallFiles = 4, 1 << 20
	need := packing*job.New.Length + smallFiles
	if status, err := os.Stat(filepath.Join(d.database().Dir(), "status")); err == nil {
		need += status.Size()
	}
	return min(need, waits.LeastFree)
}

// testPackagedAgent tests the new agent in a package that upgrades RedFlag itself. It runs the new agent beside the current one,
// and fails unless the new agent polls a node. An agent that cannot poll could never be told to roll back.
func (d *debInstaller) testPackagedAgent(ctx context.Context, job *Job, now dpkg.Package) error {
	if !now.Status.Complete() || d.host.ServiceBinary == "" {
		return nil
	}
	ours, err := d.database().Owns(ctx, now, d.host.ServiceBinary)
	if err != nil || !ours {
		return err
	}
	program := d.Store.Path(job.New.Name, "agent-to-prove")
	defer os.Remove(program) //nolint:errcheck // the next install replaces it
	err = dpkg.ExtractProgram(ctx, d.file(job.New), d.host.ServiceBinary, program)
	if err == nil {
		err = d.host.Prove(ctx, program)
	}
	if err != nil {
		return api.Failf(api.ErrorHealth, "the agent of the package does not poll, so nothing was changed: %w", err)
	}
	return nil
}

// checkReplaceable returns an error if installing the package would override somebody else's decision. For example, an
// administrator may have run apt-mark hold, or may have installed a newer version.
func (d *debInstaller) checkReplaceable(ctx context.Context, job *Job, now dpkg.Package, next dpkg.Control) error {
	if now.Hold && now.Version != next.Version {
		return api.Failf(api.ErrorRefused, "%s is on hold at version %s on this machine; to allow the install, run there: apt-mark unhold %s", now.Name, now.Version, now.Name)
	}
	if job.Old != nil {
		old, err := dpkg.ReadControl(ctx, d.file(*job.Old))
		if err != nil && job.IsRollback {
			return err
		}
		if err == nil && old.Package != next.Package { // an error here only means that the stored file was deleted
			return fmt.Errorf("the package is %s, the one before is %s; publish it under a name of its own", next.Package, old.Package)
		}
		if job.IsRollback && (now.Version != old.Version || !now.Status.Complete()) {
			return api.Failf(api.ErrorNoPrevious, "the machine has %s, and no longer version %s that RedFlag installed: a rollback would undo somebody else's change; publish and roll out the version that you want", now, old.Version)
		}
	}
	if job.IsRollback || job.Earlier || !now.Status.Complete() {
		return nil
	}
	older, err := dpkg.Older(ctx, next.Version, now.Version)
	if err == nil && older {
		err = api.Failf(api.ErrorDowngrade, "the machine has %s already, which is newer than %s; publish a package with a higher version", now, next.Version)
	}
	return err
}

func (d *debInstaller) configuration(job *Job) ConfigKeeper {
	return ConfigKeeper{Store: d.Store, Database: d.database(), Job: job, immediate: job.Stage == StageReverting}
}

// packageChangeTo returns the change that installs r, or that removes the job's package if r is nil.
func (d *debInstaller) packageChangeTo(ctx context.Context, job *Job, r *versions.Record) ([]api.PackageChange, error) {
	control, err := dpkg.ReadControl(ctx, d.file(*cmp.Or(r, &job.New)))
	if r == nil {
		control.Version = ""
	}
	return []api.PackageChange{{Name: control.Package, Arch: control.Architecture, Version: control.Version}}, err
}

// AfterHooks saves the configuration files of the package.
func (d *debInstaller) AfterHooks(ctx context.Context, job *Job) error {
	changes, err := d.packageChangeTo(ctx, job, &job.New)
	if err != nil {
		return err
	}
	return d.configuration(job).Save(ctx, changes, []string{d.file(job.New)})
}

func (d *debInstaller) Apply(ctx context.Context, job *Job) (Restart, error) {
	install := func() error {
		done, err := d.finishedWithoutAgent(ctx, job)
		if err != nil || done {
			return err
		}
		return d.install(ctx, job, job.New)
	}
	changes, err := d.packageChangeTo(ctx, job, &job.New)
	if err != nil {
		return RestartNone, err
	}
	if job.IsRollback && job.Old != nil {
		err = d.configuration(job).RollBack(ctx, job.Old, changes, install)
	} else {
		err = install()
	}
	if err != nil {
		return RestartNone, err
	}
	return d.FileInstaller.Apply(ctx, job)
}

// finishedWithoutAgent reports whether dpkg has completed the install while the agent and its helper process were
// dead. That happens if a package's script kills all RedFlag processes; running the script again would kill the
// agent again.
func (d *debInstaller) finishedWithoutAgent(ctx context.Context, job *Job) (bool, error) {
	if !job.resumed || transaction.Pending(d.transactionDir(job)) {
		return false, nil
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	if err := transaction.AwaitLock(ctx, d.database().Lock()); err != nil {
		return false, err
	}
	return d.checkPackage(ctx, job.New) == nil, nil
}

func (d *debInstaller) Verify(ctx context.Context, job *Job) error {
	if err := d.configurePending(ctx, job); err != nil {
		return err
	}
	return d.checkPackage(ctx, job.New)
}

// checkPackage returns an error unless dpkg has fully installed exactly the package version that is stored as r.
func (d *debInstaller) checkPackage(ctx context.Context, r versions.Record) error {
	want, err := dpkg.ReadControl(ctx, d.file(r))
	if err != nil {
		return err
	}
	got, err := d.database().Package(ctx, want.Package, want.Architecture)
	if err == nil && (got.Version != want.Version || got.Status != dpkg.Installed) {
		err = fmt.Errorf("dpkg has %s, not %s %s installed", got, want.Package, want.Version)
	}
	return err
}

// Revert restores the state that dpkg had before the install, even if RedFlag had not installed that version.
func (d *debInstaller) Revert(ctx context.Context, job *Job) error {
	b, err := d.readBefore(ctx, job)
	if err != nil {
		return err
	}
	changes, err := d.packageChangeTo(ctx, job, job.Old)
	if err != nil {
		return err
	}
	err = d.configuration(job).RollBack(ctx, &job.New, changes, func() error { return d.revertPackage(ctx, job, b) })
	if !errors.Is(err, transaction.ErrDetached) && b.Lost == "" { // after RollBack, which takes a changed file for an edit, and keeps it
		err = errors.Join(err, b.restoreFiles(d.Store.Path(job.New.Name, dirBefore)))
	}
	if err != nil {
		return err
	}
	return d.FileInstaller.Revert(ctx, job)
}

func (d *debInstaller) revertPackage(ctx context.Context, job *Job, b *debBefore) (err error) {
	switch {
	case job.Old != nil:
		err = d.install(ctx, job, *job.Old)
	case b.Lost != "":
		return fmt.Errorf("%w: %s", ErrNoRollback, b.Lost)
	case b.Package.Status == dpkg.ConfigFiles:
		err = d.restoreRemovedState(ctx, job, b.Package.Qualified())
	default:
		err = d.remove(ctx, job)
	}
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if finishErr := d.configurePending(ctx, job); errors.Is(finishErr, transaction.ErrDetached) {
		return finishErr
	}
	if job.Old != nil {
		// Trust dpkg's database and not its exit code: the package may be in place although a script has failed, or
		// the other way round.
		err = d.checkPackage(ctx, *job.Old)
	}
	return err
}

// checkUndo refuses to remove a package that somebody has changed since, or that may have replaced one which could not be kept.
func (d *debInstaller) checkUndo(ctx context.Context, job *Job) error {
	switch {
	case !job.Removes:
		return nil
	case job.Spec().NoRollback:
		return errFirstVersion
	}
	return d.checkPackage(ctx, job.New)
}

// remove uninstalls a package that was not on the machine before this install. It does not run the package's purge
// script, which might delete data that is older than the package.
func (d *debInstaller) remove(ctx context.Context, job *Job) error {
	brought, err := dpkg.ReadControl(ctx, d.file(job.New))
	if err != nil {
		return err
	}
	name := brought.Package + ":" + brought.Architecture
	now, err := d.database().Package(ctx, name, "")
	if err != nil || now.Status == dpkg.NotInstalled {
		return err
	}
	if now.Status != dpkg.ConfigFiles {
		if err := d.dpkg(ctx, job, "--force-remove-reinstreq", "--remove", name); err != nil {
			return err
		}
		now, err = d.database().Package(ctx, name, "")
		if err != nil || now.Status == dpkg.NotInstalled {
			return err
		}
	}
	script, err := d.database().HasScript(ctx, now, "postrm")
	if err != nil || script || job.Removes { // it is no longer known whether the configuration is older than the install
		return err
	}
	return d.dpkg(ctx, job, "--purge", name) // without a postrm script, this only deletes the configuration files
}

// restoreRemovedState returns a package to dpkg's state "config-files", in which it is removed but its configuration
// remains.
func (d *debInstaller) restoreRemovedState(ctx context.Context, job *Job, name string) error {
	if err := d.dpkg(ctx, job, "--force-depends", "--unpack", d.Store.Path(job.New.Name, dirBefore, fileRemoved)); err != nil {
		return err
	}
	return d.dpkg(ctx, job, "--force-remove-reinstreq", "--remove", name)
}

// AfterRevert adds dpkg's unfinished work to the failure message, because apt refuses to run until that work is
// done.
func (d *debInstaller) AfterRevert(ctx context.Context, job *Job) error {
	if problem := d.database().Problem(ctx); problem != "" && job.Cause != nil {
		job.Cause.Message = ClipCause(job.Cause.Message + "; " + problem)
	}
	return nil
}

// configurePending makes dpkg configure the packages that this install has left unfinished, such as packages with pending
// triggers.
func (d *debInstaller) configurePending(ctx context.Context, job *Job) error {
	b, err := d.readBefore(ctx, job)
	if err != nil {
		return err
	}
	left, err := d.database().Unfinished(ctx)
	if err != nil {
		return err
	}
	args := []string{"--force-confold", "--force-confdef", "--configure"}
	options := len(args)
	for _, p := range left {
		configurable := p.Status == dpkg.TriggersPending || p.Status == dpkg.TriggersAwaited || p.Status == dpkg.Unpacked
		if configurable && !b.wasUnfinished(p) {
			args = append(args, p.Qualified())
		}
	}
	if len(args) == options {
		return nil
	}
	return d.dpkg(ctx, job, args...)
}

func (d *debInstaller) Cleanup(_ context.Context, job *Job) error {
	if job.Stuck != "" {
		job.Log.Warn("what was there before the install is kept", "path", d.Store.Path(job.New.Name, dirBefore))
		return nil
	}
	return d.removeWorkFiles(job)
}

func (d *debInstaller) removeWorkFiles(job *Job) error {
	return errors.Join(os.RemoveAll(d.Store.Path(job.New.Name, dirBefore)), os.RemoveAll(d.Store.Path(job.New.Name, FileRestoring)), os.RemoveAll(d.transactionDir(job)))
}

func (d *debInstaller) install(ctx context.Context, job *Job, r versions.Record) error {
	return d.dpkg(ctx, job, "--force-confold", "--force-confdef", "--install", d.file(r))
}

// dpkg runs dpkg with args in a helper process. If the agent stops meanwhile, dpkg continues, and the same call
// after the agent's next start returns its result.
func (d *debInstaller) dpkg(ctx context.Context, job *Job, args ...string) error {
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	err := transaction.Run(ctx, d.transactionDir(job), transaction.Command{
		Argv:     append(append([]string{"dpkg"}, d.host.Dpkg...), args...),
		Env:      dpkg.Env,
		HoldLock: d.database().FrontendLock(), AwaitLock: d.database().Lock(),
		Timeout: job.StepTimeout(),
	}, &job.Out)
	if err == nil {
		job.Out.Reset()
	}
	return err
}

func (d *debInstaller) transactionDir(job *Job) string {
	return d.Store.Path(job.New.Name, DirTransaction)
}

// CheckInstalled returns an error unless dpkg has the package and all its files are unchanged. Administrators and
// other tools may have removed or replaced them.
func (d *debInstaller) CheckInstalled(ctx context.Context, job *Job) error {
	if err := d.checkPackage(ctx, job.New); err != nil {
		return err
	}
	pkg, err := dpkg.ReadControl(ctx, d.file(job.New))
	if err != nil {
		return err
	}
	damaged, err := d.database().Damaged(ctx, pkg.Package+":"+pkg.Architecture)
	if err == nil && len(damaged) > 0 {
		err = fmt.Errorf("%d files of %s are missing or changed, such as %s", len(damaged), pkg.Package, damaged[0])
	}
	return err
}

func (d *debInstaller) file(r versions.Record) string {
	return d.Store.Files(&r, r.FileName)
}
