package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"redflag/agent/host/versions"
	"redflag/agent/install/setup"
	"redflag/api"
	"redflag/internal/wire/waits"
)

// setupInstaller runs .msi packages and setup programs. It asks Windows what is installed, so it skips a
// product that is already present, and does not trust an exit code alone as proof of success.
type setupInstaller struct {
	FileInstaller

	// product replaces setup.Program in tests, which have no Windows.
	product func(*versions.Record) setupProgram
}

// setupProgram is a setup.Program.
type setupProgram interface {
	State() (setup.State, error)
	Verify() error
	Install(ctx context.Context) (restart bool, err error)
	Remove(ctx context.Context) (restart bool, err error)
}

// errNeedsUninstaller is the reason why a machine keeps a bad update of a program that it had before.
var errNeedsUninstaller = errors.New("only the uninstaller can remove it, and that may delete the program's data; " +
	"to allow that, run redflag rollout rollback")

var errUnlisted = fmt.Errorf("%w: the installer has reported success, and its changes stay; "+
	"publish it with the --product and --product-version that Windows shows under Installed apps", ErrNoRollback)

func (s *setupInstaller) program(job *Job, r *versions.Record) setupProgram {
	if s.product != nil {
		return s.product(r)
	}
	return &setup.Program{
		File: s.Store.Files(r, r.FileName), Version: r.Version, How: r.Install,
		LogDir: s.Store.Path(r.Name, "logs"), Timeout: job.StepTimeout(), Out: &job.Out,
	}
}

func (s *setupInstaller) Stage(ctx context.Context, job *Job) (err error) {
	if err := s.FileInstaller.Stage(ctx, job); err != nil {
		return err
	}
	if err := job.CheckRoomForRollback(waits.LeastFree, s.Store.Dir); err != nil {
		return err
	}
	job.Found, err = s.program(job, &job.New).State()
	return err
}

func (s *setupInstaller) Apply(ctx context.Context, job *Job) (Restart, error) {
	if err := job.countTry(); err != nil {
		return RestartNone, err
	}
	var newer *versions.Record
	if job.IsRollback || job.Earlier {
		newer = job.oldSetup()
	}
	needed, err := s.replace(ctx, job, newer, &job.New)
	if err != nil {
		return RestartNone, err
	}
	if _, err := s.FileInstaller.Apply(ctx, job); err != nil || job.Found == setup.Installed {
		return RestartNone, err
	}
	// After an interruption the installer's exit code is lost, so assume that the installer asked for a reboot.
	return restartFor(job, needed || job.resumed || job.Spec().Reboot == api.RebootAlways)
}

// restartFor returns RestartSystem if a reboot is needed and the payload's reboot policy allows one. If the policy forbids a
// needed reboot, the function records the reboot as pending.
func restartFor(job *Job, needed bool) (Restart, error) {
	switch policy := job.Spec().Reboot; {
	case !needed:
		return RestartNone, nil
	case policy == api.RebootIfNeeded || policy == api.RebootAlways:
		return RestartSystem, nil
	default:
		return RestartNone, notePendingReboot("the installer of " + job.New.Name + " needs it")
	}
}

// oldSetup returns the version that the job replaces, if that version is also a Windows installer. Otherwise it returns nil.
func (j *Job) oldSetup() *versions.Record {
	if j.Old == nil || !j.Old.Install.Kind().IsSetup() {
		return nil
	}
	return j.Old
}

// isOrderedRollback reports whether an operator has ordered the job as a rollback, and so has allowed an uninstaller to run.
func (j *Job) isOrderedRollback() bool { return (j.IsRollback || j.Earlier) && j.Victims == nil }

// replace installs the version to. If from is not nil, an operator's rollback first removes that version, because many installers
// refuse to downgrade.
func (s *setupInstaller) replace(ctx context.Context, job *Job, from, to *versions.Record) (restart bool, err error) {
	if err := s.Store.Intact(to); err != nil {
		return false, err
	}
	if from != nil && !job.isOrderedRollback() {
		return s.installOver(ctx, job, from, to)
	}
	if from != nil {
		restart, err = s.program(job, from).Remove(ctx)
		if err != nil && !errors.Is(err, setup.ErrNoUninstall) {
			return false, err
		}
	}
	again, err := s.program(job, to).Install(ctx)
	return restart || again, err
}

// installOver replaces a version without its uninstaller, as an update does. Windows Installer cannot do that: it refuses
// the older package, or installs it beside the newer one.
func (s *setupInstaller) installOver(ctx context.Context, job *Job, from, to *versions.Record) (restart bool, err error) {
	leaving := s.program(job, from)
	if from.Install.Kind() == api.InstallMSI && leaving.Verify() == nil {
		return false, errNeedsUninstaller
	}
	restart, err = s.program(job, to).Install(ctx)
	if leaving.Verify() == nil {
		return false, errNeedsUninstaller
	}
	return restart, err
}

// checkUndo refuses what installOver would refuse.
func (s *setupInstaller) checkUndo(_ context.Context, job *Job) error {
	if !job.Removes && job.Spec().Kind() == api.InstallMSI {
		return errNeedsUninstaller
	}
	return nil
}

func (s *setupInstaller) Verify(ctx context.Context, job *Job) error {
	err := s.CheckInstalled(ctx, job)
	job.Unlisted = err != nil
	return err
}

func (s *setupInstaller) CheckInstalled(_ context.Context, job *Job) error {
	return s.program(job, &job.New).Verify()
}

func (s *setupInstaller) Revert(ctx context.Context, job *Job) error {
	if old := job.oldSetup(); job.Unlisted && (old == nil || s.program(job, old).Verify() == nil) {
		// Windows lists no new product to remove, and the old one is still intact.
		return cmp.Or(s.FileInstaller.Revert(ctx, job), errUnlisted)
	}
	needed, err := s.restoreProduct(ctx, job)
	if errors.Is(err, errNeedsUninstaller) { // an operator's rollback undoes only the current version
		return cmp.Or(s.Store.SwitchTo(job.New.Name, job.New.FolderName()), fmt.Errorf("%w: %w", ErrNoRollback, err))
	}
	if errors.Is(err, setup.ErrNoUninstall) {
		return fmt.Errorf("%w: %w", ErrNoRollback, err)
	}
	if err != nil {
		return err
	}
	job.Restart, err = restartFor(job, needed)
	if err != nil {
		return err
	}
	return s.FileInstaller.Revert(ctx, job)
}

// restoreProduct returns a Windows product to the state that it had before the job.
func (s *setupInstaller) restoreProduct(ctx context.Context, job *Job) (restart bool, err error) {
	switch old := job.oldSetup(); {
	case job.Found == setup.Installed && s.CheckInstalled(ctx, job) == nil: // the product was there before; check again, because an operator's rollback may have removed it
		return false, nil
	case old != nil:
		restart, err = s.replace(ctx, job, &job.New, old)
		if err != nil {
			return false, err
		}
		return restart, s.program(job, old).Verify()
	case job.Found == setup.Absent:
		restart, err = s.program(job, &job.New).Remove(ctx)
		if err != nil || restart {
			return restart, err
		}
	}
	if now, err := s.program(job, &job.New).State(); err != nil || now == job.Found {
		return false, err
	}
	return false, fmt.Errorf("%w: the product has changed, and RedFlag has no installer of a previous version", ErrNoRollback)
}
