package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/transaction"
	"redflag/agent/versions"
	"redflag/api"
)

// dirTransaction holds the call of the package manager that is under way.
const dirTransaction = "transaction"

// debInstaller installs a Debian package. What dpkg has of the package, and not what
// this store recorded, decides what is installed, whether that worked and what a
// rollback restores: administrators and other tools install packages too.
type debInstaller struct {
	fileInstaller
	host *Host
}

func (d *debInstaller) database() dpkg.Database { return dpkg.Database{Args: d.host.Dpkg} }

// stage keeps all that a rollback needs, or refuses the install.
func (d *debInstaller) stage(ctx context.Context, job *Job) error {
	if err := d.clear(job); err != nil { // of an install that never came to its end
		return err
	}
	if err := d.fileInstaller.stage(ctx, job); err != nil {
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
	if err := d.mayReplace(ctx, job, now, next); err != nil {
		return err
	}
	if err := d.proveAgent(ctx, job, now); err != nil {
		return err
	}
	return d.keepBefore(ctx, job, now)
}

// proveAgent has the agent of a package that brings one poll a node, beside the agent that
// runs: nobody could roll an agent back that does not poll.
func (d *debInstaller) proveAgent(ctx context.Context, job *Job, now dpkg.Package) error {
	if !now.Status.Complete() || d.host.ServiceBinary == "" {
		return nil
	}
	ours, err := d.database().Owns(ctx, now, d.host.ServiceBinary)
	if err != nil || !ours {
		return err
	}
	program := d.store.Path(job.New.Name, "agent-to-prove")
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

// mayReplace refuses to undo what an administrator or another tool has decided.
func (d *debInstaller) mayReplace(ctx context.Context, job *Job, now dpkg.Package, next dpkg.Control) error {
	if now.Hold && now.Version != next.Version {
		return api.Failf(api.ErrorRefused, "%s is on hold at version %s on this machine; to allow the install, run there: apt-mark unhold %s", now.Name, now.Version, now.Name)
	}
	if job.Old != nil {
		old, err := dpkg.ReadControl(ctx, d.file(*job.Old))
		if err != nil && job.Kept {
			return err
		}
		if err == nil && old.Package != next.Package { // else somebody has deleted the kept file
			return fmt.Errorf("the package is %s, the one before is %s; publish it under a name of its own", next.Package, old.Package)
		}
		if job.Kept && (now.Version != old.Version || !now.Status.Complete()) {
			return api.Failf(api.ErrorNoPrevious, "the machine has %s, and no longer version %s that RedFlag installed: a rollback would undo somebody else's change; publish and roll out the version that you want", now, old.Version)
		}
	}
	if job.Kept || job.Earlier || !now.Status.Complete() {
		return nil
	}
	older, err := dpkg.Older(ctx, next.Version, now.Version)
	if err == nil && older {
		err = api.Failf(api.ErrorDowngrade, "the machine has %s already, which is newer than %s; publish a package with a higher version", now, next.Version)
	}
	return err
}

func (d *debInstaller) configuration(job *Job) configuration {
	return configuration{store: d.store, db: d.database(), job: job, immediate: job.Stage == StageReverting}
}

// changeTo returns the change that installs r, or that removes the job's package if r is nil.
func (d *debInstaller) changeTo(ctx context.Context, job *Job, r *versions.Record) ([]api.PackageChange, error) {
	control, err := dpkg.ReadControl(ctx, d.file(*cmp.Or(r, &job.New)))
	if r == nil {
		control.Version = ""
	}
	return []api.PackageChange{{Name: control.Package, Arch: control.Architecture, Version: control.Version}}, err
}

// begun implements beginner. It saves the configuration.
func (d *debInstaller) begun(ctx context.Context, job *Job) error {
	changes, err := d.changeTo(ctx, job, &job.New)
	if err != nil {
		return err
	}
	return d.configuration(job).save(ctx, changes, []string{d.file(job.New)})
}

func (d *debInstaller) apply(ctx context.Context, job *Job) (Restart, error) {
	install := func() error {
		done, err := d.finishedAlone(ctx, job)
		if err != nil || done {
			return err
		}
		return d.install(ctx, job, job.New)
	}
	changes, err := d.changeTo(ctx, job, &job.New)
	if err != nil {
		return RestartNone, err
	}
	if job.Kept && job.Old != nil {
		err = d.configuration(job).rollBack(ctx, job.Old, changes, install)
	} else {
		err = install()
	}
	if err != nil {
		return RestartNone, err
	}
	return d.fileInstaller.apply(ctx, job)
}

// finishedAlone reports whether dpkg has installed the package although its helper was
// ended together with the agent, as by a script that ends all processes of RedFlag. To
// run that script again would end the agent again.
func (d *debInstaller) finishedAlone(ctx context.Context, job *Job) (bool, error) {
	if !job.resumed || transaction.Pending(d.transactionDir(job)) {
		return false, nil
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	if err := transaction.AwaitLock(ctx, d.database().Lock()); err != nil {
		return false, err
	}
	return d.has(ctx, job.New) == nil, nil
}

func (d *debInstaller) verify(ctx context.Context, job *Job) error {
	if err := d.finish(ctx, job); err != nil {
		return err
	}
	return d.has(ctx, job.New)
}

// has returns nil if a kept package is the one that is installed, completely.
func (d *debInstaller) has(ctx context.Context, r versions.Record) error {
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

// revert brings back what dpkg had before, whoever had installed it.
func (d *debInstaller) revert(ctx context.Context, job *Job) error {
	b, err := d.readBefore(ctx, job)
	if err != nil {
		return err
	}
	changes, err := d.changeTo(ctx, job, job.Old)
	if err != nil {
		return err
	}
	err = d.configuration(job).rollBack(ctx, &job.New, changes, func() error { return d.revertPackage(ctx, job, b) })
	if err != nil {
		return err
	}
	return d.fileInstaller.revert(ctx, job)
}

func (d *debInstaller) revertPackage(ctx context.Context, job *Job, b *debBefore) (err error) {
	switch {
	case job.Old != nil:
		err = d.install(ctx, job, *job.Old)
	case b.Lost != "":
		return fmt.Errorf("%w: %s", errNoRollback, b.Lost)
	case b.Package.Status == dpkg.ConfigFiles:
		err = d.backToConfigFiles(ctx, job, b.Package.Qualified())
	default:
		err = d.remove(ctx, job)
	}
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if finishErr := d.finish(ctx, job); errors.Is(finishErr, transaction.ErrDetached) {
		return finishErr
	}
	for _, f := range b.Files {
		if restoreErr := f.restore(d.store.Path(job.New.Name, dirBefore)); restoreErr != nil {
			return errors.Join(err, restoreErr)
		}
	}
	if job.Old != nil {
		// dpkg may report a failure of a script and have the package in place, or the
		// other way round.
		err = d.has(ctx, *job.Old)
	}
	return err
}

// remove removes a package that the install has brought. Its purge script does not
// run: it may delete data that was there before the package.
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
		if now, err = d.database().Package(ctx, name, ""); err != nil || now.Status == dpkg.NotInstalled {
			return err
		}
	}
	script, err := d.database().HasScript(ctx, now, "postrm")
	if err != nil || script {
		return err
	}
	return d.dpkg(ctx, job, "--purge", name) // which deletes configuration files only
}

// backToConfigFiles brings a package back that was removed but for its configuration.
func (d *debInstaller) backToConfigFiles(ctx context.Context, job *Job, name string) error {
	if err := d.dpkg(ctx, job, "--force-depends", "--unpack", d.store.Path(job.New.Name, dirBefore, fileRemoved)); err != nil {
		return err
	}
	return d.dpkg(ctx, job, "--force-remove-reinstreq", "--remove", name)
}

// failed reports what dpkg has not finished: apt refuses to work until it is.
func (d *debInstaller) failed(ctx context.Context, job *Job) error {
	if problem := d.database().Problem(ctx); problem != "" && job.Cause != nil {
		job.Cause.Message = clip(job.Cause.Message + "; " + problem)
	}
	return nil
}

// finish has dpkg configure what this install has left half-way, such as packages whose
// triggers it has activated.
func (d *debInstaller) finish(ctx context.Context, job *Job) error {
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
		if !b.unfinished(p) && (p.Status == dpkg.TriggersPending || p.Status == dpkg.TriggersAwaited || p.Status == dpkg.Unpacked) {
			args = append(args, p.Qualified())
		}
	}
	if len(args) == options {
		return nil
	}
	return d.dpkg(ctx, job, args...)
}

func (d *debInstaller) cleanup(_ context.Context, job *Job) error {
	if job.Stuck != "" {
		job.Log.Warn("what was there before the install is kept", "path", d.store.Path(job.New.Name, dirBefore))
		return nil
	}
	return d.clear(job)
}

func (d *debInstaller) clear(job *Job) error {
	return errors.Join(os.RemoveAll(d.store.Path(job.New.Name, dirBefore)), os.RemoveAll(d.store.Path(job.New.Name, fileRestoring)), os.RemoveAll(d.transactionDir(job)))
}

func (d *debInstaller) install(ctx context.Context, job *Job, r versions.Record) error {
	return d.dpkg(ctx, job, "--force-confold", "--force-confdef", "--install", d.file(r))
}

// dpkg runs dpkg once. If the agent stops meanwhile, the result is there for the next
// start, which calls dpkg with the same arguments.
func (d *debInstaller) dpkg(ctx context.Context, job *Job, args ...string) error {
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	err := transaction.Run(ctx, d.transactionDir(job), transaction.Command{
		Argv:     append(append([]string{"dpkg"}, d.host.Dpkg...), args...),
		Env:      dpkg.Env,
		HoldLock: d.database().FrontendLock(), AwaitLock: d.database().Lock(),
		Timeout: job.timeout(),
	}, &job.out)
	if err == nil {
		job.out.Reset()
	}
	return err
}

func (d *debInstaller) transactionDir(job *Job) string {
	return d.store.Path(job.New.Name, dirTransaction)
}

// holds asks dpkg for the package and for all its files: administrators and other tools
// remove and replace them too.
func (d *debInstaller) holds(ctx context.Context, job *Job) error {
	if err := d.has(ctx, job.New); err != nil {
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
	return d.store.Files(&r, r.FileName)
}
