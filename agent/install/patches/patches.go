package patches

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
	"redflag/internal/wire/waits"
)

const (
	// dirPatches is the directory of the package manager's files during the install of a patch set.
	dirPatches = "packages"
	// dirSaved is the directory of the old package files that a rollback installs. fileSaved lists those that one
	// patch set needs.
	dirSaved  = "saved"
	fileSaved = "saved.json"
	// fileHistory lists the versions of packages that patch sets have installed.
	fileHistory = "history.json"
)

// Installer installs a patch set (an approved list of OS updates). If one package fails, the others stay
// upgraded, because downgrading the whole system is the larger risk. After a failed health check, or on an
// operator's command, all packages are rolled back, as far as their old versions were saved or are still in the
// repositories.
type Installer struct {
	store *versions.Store
	host  *install.Host
	files *install.FileInstaller // stores the set's own file, and makes it the current version

	breakage sync.Mutex // guards fileBreakage, because a set may be staged during the soak of another
}

var (
	_ install.Installer       = (*Installer)(nil)
	_ install.AfterHooker     = (*Installer)(nil)
	_ install.Postponer       = (*Installer)(nil)
	_ install.PartialReverter = (*Installer)(nil)
	_ install.Keeper          = (*Installer)(nil)
	_ install.RevertVerifier  = (*Installer)(nil)
	_ install.KernelChanger   = (*Installer)(nil)
	_ install.ServiceWatcher  = (*Installer)(nil)
)

// Register returns an installer that works on the engine's store and host, and makes the engine use it for patch sets.
func Register(e *install.Engine) *Installer {
	p := &Installer{store: e.Store, host: &e.Host, files: &install.FileInstaller{Store: e.Store}}
	e.Register(api.InstallPatches, p)
	return p
}

// manager returns the package manager of the machine.
func (p *Installer) manager() (packages.Manager, error) {
	if err := p.host.MayChangePackages(); err != nil {
		return packages.Manager{}, err
	}
	if m := p.host.Machine.Manager(); m != nil {
		return *m, nil
	}
	return packages.Manager{}, api.Failf(api.ErrorUnsupported, "this machine has no supported package manager: RedFlag needs one of %s", strings.Join(p.host.Machine.Names(), ", "))
}

// patchJob reads the patch set that is stored as r, and returns the package manager's job for installing that set. back is true
// for a rollback.
func (p *Installer) patchJob(job *install.Job, r versions.Record, back bool) (*patchset.Job, error) {
	file := p.store.Files(&r, r.FileName)
	set, err := readSet(file)
	if err != nil {
		return nil, err
	}
	return &patchset.Job{
		Set: set, File: file, Back: back, Dir: p.store.Path(job.New.Name, dirPatches), Binary: p.host.Executable, Socket: p.host.Contents,
		Ahead: job.DownloadsOnly(), Afford: job.Afford, Stop: job.Stop, ScriptTime: job.StepTimeout(), History: p.store.Path(job.New.Name, fileHistory),
		Saved: p.store.Path(job.New.Name, dirSaved), Confined: r.Install != nil && r.Install.Confined,
		FirstPlan: p.firstPlanPath(job.New.Name, set), Scripts: p.store.Path(job.New.Name, fileScripts),
	}, nil
}

// managerAndJob returns the machine's package manager, and its job for the patch set that is being installed.
func (p *Installer) managerAndJob(job *install.Job) (packages.Manager, *patchset.Job, error) {
	manager, err := p.manager()
	if err != nil {
		return manager, nil, err
	}
	work, err := p.patchJob(job, job.New, job.IsRollback)
	if err != nil {
		return manager, nil, err
	}
	if job.Release != "" {
		work.LimitTo(job.Release)
	}
	if !job.IsRollback { // a rollback restores what the machine had
		work.Excluded = job.Excluded
	}
	return manager, work, nil
}

func readSet(file string) (*api.PatchSet, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return api.ReadPatchSet(f)
}

// Stage plans the install, downloads the packages, and records the versions that they will replace. It installs
// nothing.
func (p *Installer) Stage(ctx context.Context, job *install.Job) error {
	if err := p.Cleanup(ctx, job); err != nil { // remove the leftovers of an install that never finished
		return err
	}
	if job.Victims == nil { // a repair is tried in any case, because services are down
		if err := job.CheckRoomForRollback(waits.LeastFree, p.host.Machine.Path("var/lib"), p.host.Machine.Path("usr")); err != nil {
			return err
		}
	}
	if err := p.files.Stage(ctx, job); err != nil {
		return err
	}
	if !job.IsRollback {
		job.Release = p.host.Machine.Facts().Release()
	}
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	if err := p.deriveBreakage(ctx, job); err != nil {
		return err
	}
	if work.OtherRelease() {
		return skipOtherRelease(job, work)
	}
	if err := p.checkUpgradeAllowed(job, manager, work); err != nil {
		return err
	}
	if !job.IsRollback && p.rootForgets() {
		return refuseOnRootThatForgets(ctx, job, manager, work)
	}
	repaired := false
	work.BeforeRepair = func() error {
		repaired = true
		return job.NotifyBegin()
	}
	if job.IsRollback && job.Victims != nil {
		if err := p.checkRestorable(ctx, job); err != nil {
			return err
		}
	}
	if job.IsRollback {
		if err := p.planKernelRollback(ctx, job); err != nil {
			return err
		}
	}
	plan, err := p.planAndDownload(ctx, job, manager, work)
	if err != nil && api.ClassOf(err) != "" {
		job.Out.Reset() // the error already has all the details
	}
	if err != nil {
		return p.withCause(manager, job, err)
	}
	job.Out.Reset()
	changes := plan.Changes
	job.Skipped = len(plan.Result.Sources)
	job.Log.Info("patch set prepared", "packages", len(changes), "kept_back", len(plan.Result.Kept))
	finishesEarlier := repaired || (job.Spec().Reboot == api.RebootAlways && p.missedReboot(job))
	job.Empty = !job.IsRollback && plan.Empty() && !finishesEarlier
	if job.Empty && job.SkipsEmpty {
		if err := p.skipEmpty(ctx, job, plan); err != nil {
			return err
		}
	}
	job.NotifyDownloaded() // the remaining steps can take long, and need no link
	if job.DownloadsOnly() {
		return nil
	}
	if err := p.recordServices(ctx, job); err != nil {
		return err
	}
	if job.Upgrade {
		return p.forgetPreviousSet(job)
	}
	if !job.IsRollback {
		return p.recordOldVersions(job, work.Set, plan)
	}
	return p.reportUnrestorable(ctx, job, work, plan)
}

func (p *Installer) configuration(job *install.Job, manager packages.Manager) install.ConfigKeeper {
	if m, ok := manager.Patcher.(packages.DpkgUser); ok {
		return install.ConfigKeeper{Store: p.store, Database: m.Database(), Job: job}
	}
	return install.ConfigKeeper{}
}

// AfterHooks records the running services and the configuration files after the
// administrator's hooks have run, and before any package changes.
func (p *Installer) AfterHooks(ctx context.Context, job *install.Job) error {
	if err := p.recordBootState(job); err != nil {
		return err
	}
	if err := p.recordStoppedByHooks(ctx, job); err != nil {
		return err
	}
	manager, work, err := p.managerAndJob(job)
	m, ok := manager.Patcher.(packages.DpkgUser)
	if err != nil || !ok {
		return err
	}
	if upgrader, ok := manager.Patcher.(packages.Upgrader); ok && job.Upgrade {
		return upgrader.ConfirmUpgrade(ctx, work)
	}
	plan, err := work.Plan()
	if errors.Is(err, fs.ErrNotExist) { // planIfMissing makes one
		return nil
	}
	if err != nil {
		return err
	}
	return p.configuration(job, manager).Save(ctx, slices.Concat(plan.Changes, plan.Unneeded), m.Fetched(work))
}

// Apply runs the package manager on the plan, and returns whether the machine must reboot.
func (p *Installer) Apply(ctx context.Context, job *install.Job) (install.Restart, error) {
	if err := p.pinKernel(ctx, job); err != nil {
		return install.RestartNone, err
	}
	change := p.changePackages
	if job.Upgrade {
		change = p.upgradeRelease
	}
	if err := change(ctx, job); err != nil {
		return install.RestartNone, err
	}
	if err := p.recordManualMarks(ctx, job); err != nil {
		job.Log.Warn("marks of added packages not recorded", telemetry.KeyError, err)
	}
	if _, err := p.files.Apply(ctx, job); err != nil {
		return install.RestartNone, err
	}
	if err := p.noteOutdated(job); err != nil {
		return install.RestartNone, err
	}
	return p.decideReboot(ctx, job)
}

// Verify checks that the package versions, the kernel and the services are as expected after the patch set. Without these checks,
// one of a rollout's first machines could report success although the set has broken that machine.
func (p *Installer) Verify(ctx context.Context, job *install.Job) error {
	if err := p.verifyTrial(ctx, job); err != nil {
		return err
	}
	if err := p.finishKernelRollback(ctx, job); err != nil {
		return err
	}
	if err := p.planIfMissing(ctx, job); err != nil {
		return err
	}
	if err := p.compareWithPlan(ctx, job); err != nil {
		return err
	}
	if err := p.verifyRollback(ctx, job); err != nil {
		return err
	}
	if err := p.verifyKernel(ctx, job); err != nil {
		return err
	}
	return p.failTrialIfServicesDown(job, p.requestRollbackIfDown(ctx, job, p.verifyServices(ctx, job)))
}

// Commit makes the new kernel the default, and removes the packages that only the replaced versions needed. Those packages were
// kept until now, because a rollback after a failed check would have needed them.
func (p *Installer) Commit(ctx context.Context, job *install.Job) error {
	if err := p.confirmKernel(ctx, job); err != nil {
		return err
	}
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	if job.Upgrade {
		return os.RemoveAll(work.FirstPlan)
	}
	plan, err := work.Plan()
	if err != nil || len(plan.Unneeded) == 0 || job.Late {
		return nil //nolint:nilerr // without a plan there is nothing to remove
	}
	if err := p.tryRemoveUnneeded(ctx, job, manager, plan.Unneeded); err != nil {
		return err
	}
	return p.compareWithPlan(ctx, job)
}

// CheckInstalled returns nil if the patch set is fully installed, and everything that the set had broken works again. Packages
// that the package manager has kept back count as an error, because they may be installable now.
func (p *Installer) CheckInstalled(ctx context.Context, job *install.Job) error {
	if isOldVersionsRecord(&job.New) {
		return nil
	}
	broken, err := p.stillBrokenByThisSet(ctx, job)
	if err != nil {
		return err
	}
	if len(broken) > 0 {
		return errors.New(broken[0].symptom)
	}
	err = p.compareWithPlan(ctx, job)
	if err == nil && job.Patches != nil && len(job.Patches.Kept) > 0 {
		err = fmt.Errorf("%d packages were kept back: %s", len(job.Patches.Kept), listNames(job.Patches.Kept))
	}
	return err
}

// listNames joins the names of the first 20 packages into a text for messages.
func listNames(all []api.KeptPackage) string {
	const most = 20
	var out []string
	for _, k := range all[:min(len(all), most)] {
		out = append(out, k.Name)
	}
	return text.Some(out, len(all), most)
}

// AfterRevert records the state of the packages after a failed install. It also records which services and health checks the
// install has left broken.
func (p *Installer) AfterRevert(ctx context.Context, job *install.Job) error {
	err := p.compareWithPlan(ctx, job)
	if job.Patches != nil { // the result is recorded; the error only repeats the known failure
		err = nil
	}
	if job.IsRollback {
		return err
	}
	return errors.Join(err, p.recordBreakage(ctx, &job.New))
}

// Cleanup removes the package manager's files. At the end of a job it also releases GRUB, and removes the saved packages that no
// rollback needs.
func (p *Installer) Cleanup(ctx context.Context, job *install.Job) error {
	err := errors.Join(os.RemoveAll(p.store.Path(job.New.Name, dirPatches)), os.RemoveAll(p.store.Path(job.New.Name, install.FileRestoring)), os.RemoveAll(p.transactionDir(job)))
	if job.Stage == install.StageCleaning { // only when the job has finished, because a postponed job still needs its saved packages
		p.reportKeptLoader(ctx, job)
		err = errors.Join(err, p.unpinKernelAtEnd(ctx, job), p.keepEarlierSetCurrent(job), p.pruneSaved(job.New.Name))
	}
	return err
}

func (p *Installer) transactionDir(job *install.Job) string {
	return p.store.Path(job.New.Name, install.DirTransaction)
}
