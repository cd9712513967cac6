package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/telemetry"
	"redflag/internal/text"
)

const (
	// dirPatches is the directory of the package manager's files during the install of a patch set.
	dirPatches = "packages"
	// dirSaved holds the packages that a rollback installs, and fileSaved names those of one record.
	dirSaved  = "saved"
	fileSaved = "saved.json"
	// fileHistory lists the versions of packages that patch sets have installed.
	fileHistory = "history.json"
)

// patchInstaller installs a patch set. Packages that were replaced without a problem stay,
// also when another one fails: an older version of a whole system is a larger risk than one
// package that does not work. A failed health check and an operator's rollback return to
// the versions before, as far as the package manager has saved them or the sources still have them.
type patchInstaller struct {
	fileInstaller
	host *Host
}

func (e *Engine) patches() *patchInstaller { return &patchInstaller{fileInstaller{e.Store}, &e.Host} }

// manager returns the package manager of the machine.
func (p *patchInstaller) manager() (packages.Manager, error) {
	if err := p.host.mayChangePackages(); err != nil {
		return nil, err
	}
	if m := p.host.Machine.Manager(); m != nil {
		return m, nil
	}
	return nil, api.Failf(api.ErrorUnsupported, "this machine has no supported package manager: RedFlag needs one of %s", strings.Join(p.host.Machine.Names(), ", "))
}

// patchJob returns what a package manager needs to know to install a record.
func (p *patchInstaller) patchJob(job *Job, r versions.Record, back bool) (*patchset.Job, error) {
	file := p.store.Files(&r, r.FileName)
	set, err := readSet(file)
	if err != nil {
		return nil, err
	}
	return &patchset.Job{
		Set: set, File: file, Back: back, Dir: p.store.Path(job.New.Name, dirPatches), Binary: p.host.Executable, Socket: p.host.Contents,
		Ahead: job.ahead, Afford: job.Afford, Stop: job.Stop, ScriptTime: job.timeout(), History: p.store.Path(job.New.Name, fileHistory),
		Saved: p.store.Path(job.New.Name, dirSaved), Confined: r.Install != nil && r.Install.Confined,
		FirstPlan: p.firstPlan(job.New.Name, set), Scripts: p.store.Path(job.New.Name, fileScripts),
	}, nil
}

// current returns the package manager, and its job for the set that is being installed.
func (p *patchInstaller) current(job *Job) (packages.Manager, *patchset.Job, error) {
	manager, err := p.manager()
	if err != nil {
		return nil, nil, err
	}
	work, err := p.patchJob(job, job.New, job.Kept)
	if err == nil && job.Release != "" {
		work.LimitTo(job.Release)
	}
	return manager, work, err
}

func readSet(file string) (*api.PatchSet, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return api.ReadPatchSet(f)
}

// stage fetches all that the install needs, and records what it will replace.
func (p *patchInstaller) stage(ctx context.Context, job *Job) error {
	if err := p.cleanup(ctx, job); err != nil { // of an install that never came to its end
		return err
	}
	if err := p.fileInstaller.stage(ctx, job); err != nil {
		return err
	}
	if !job.Kept {
		job.Release = p.host.Machine.Facts().Release()
	}
	manager, work, err := p.current(job)
	if err != nil {
		return err
	}
	if err := p.deriveHarm(ctx, job); err != nil {
		return err
	}
	if work.OtherRelease() {
		return skipOtherRelease(job, work)
	}
	if err := p.admitUpgrade(job, manager, work); err != nil {
		return err
	}
	repaired := false
	work.BeforeRepair = func() error {
		repaired = true
		return job.begin()
	}
	if job.Kept && job.Victims != nil {
		if err := p.checkRestorable(ctx, job); err != nil {
			return err
		}
	}
	if job.Kept {
		if err := p.planReturn(ctx, job); err != nil {
			return err
		}
	}
	plan, err := p.prepare(ctx, job, manager, work)
	if err != nil && api.ClassOf(err) != "" {
		job.out.Reset() // the error already has all the details
	}
	if err != nil {
		return p.because(manager, job, err)
	}
	job.out.Reset()
	changes := plan.Changes
	job.Skipped = len(plan.Result.Sources)
	job.Log.Info("patch set prepared", "packages", len(changes), "kept_back", len(plan.Result.Kept))
	finishesEarlier := repaired || (job.how().Reboot == api.RebootAlways && p.missedRestart(job))
	job.Empty = !job.Kept && plan.Empty() && !finishesEarlier
	if job.Empty && job.SkipsEmpty {
		if err := p.skipEmpty(ctx, job, plan); err != nil {
			return err
		}
	}
	if job.ahead {
		return nil
	}
	if err := p.recordServices(ctx, job); err != nil {
		return err
	}
	if job.Upgrade {
		return p.forgetBefore(job)
	}
	if !job.Kept {
		return p.recordBefore(job, work.Set, plan)
	}
	return p.explainStaying(ctx, job, work, plan)
}

func (p *patchInstaller) configuration(job *Job, manager packages.Manager) configuration {
	if m, ok := manager.(packages.DpkgUser); ok {
		return configuration{store: p.store, db: m.Database(), job: job}
	}
	return configuration{}
}

// begun implements beginner. It records the services and the configuration as the owner's hooks have left them.
func (p *patchInstaller) begun(ctx context.Context, job *Job) error {
	if err := p.noteChange(job); err != nil {
		return err
	}
	if err := p.recordDrained(ctx, job); err != nil {
		return err
	}
	manager, work, err := p.current(job)
	m, ok := manager.(packages.DpkgUser)
	if err != nil || !ok {
		return err
	}
	if upgrader, ok := manager.(packages.Upgrader); ok && job.Upgrade {
		return upgrader.ConfirmUpgrade(ctx, work)
	}
	plan, err := work.Plan()
	if errors.Is(err, fs.ErrNotExist) { // see replan
		return nil
	}
	if err != nil {
		return err
	}
	return p.configuration(job, manager).save(ctx, slices.Concat(plan.Changes, plan.Unneeded), m.Fetched(work))
}

func (p *patchInstaller) apply(ctx context.Context, job *Job) (Restart, error) {
	if err := p.holdKernel(ctx, job); err != nil {
		return RestartNone, err
	}
	change := p.changePackages
	if job.Upgrade {
		change = p.upgradeRelease
	}
	if err := change(ctx, job); err != nil {
		return RestartNone, err
	}
	if err := p.recordMarks(ctx, job); err != nil {
		job.Log.Warn("marks of added packages not recorded", telemetry.KeyError, err)
	}
	if _, err := p.fileInstaller.apply(ctx, job); err != nil {
		return RestartNone, err
	}
	return p.restart(ctx, job)
}

// verify compares the versions, the kernel and the services with what the set should have left:
// canaries would otherwise pass on a set that breaks them.
func (p *patchInstaller) verify(ctx context.Context, job *Job) error {
	if err := p.verifyTrial(ctx, job); err != nil {
		return err
	}
	if err := p.finishReturn(ctx, job); err != nil {
		return err
	}
	if err := p.replan(ctx, job); err != nil {
		return err
	}
	if err := p.observe(ctx, job); err != nil {
		return err
	}
	if err := p.verifyRollback(ctx, job); err != nil {
		return err
	}
	if err := p.verifyKernel(ctx, job); err != nil {
		return err
	}
	return p.blameKernel(job, p.repairIfDied(ctx, job, p.verifyServices(ctx, job)))
}

// commit confirms the kernel, and removes the packages that only the replaced versions needed. They are kept until now because a
// failed check could have rolled back to those versions.
func (p *patchInstaller) commit(ctx context.Context, job *Job) error {
	if err := p.confirmKernel(ctx, job); err != nil {
		return err
	}
	manager, work, err := p.current(job)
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
	if err := p.cleanUp(ctx, job, manager, plan.Unneeded); err != nil {
		return err
	}
	return p.observe(ctx, job)
}

// holds returns nil if there is nothing to do for the set. Packages that were kept back may be installable now.
func (p *patchInstaller) holds(ctx context.Context, job *Job) error {
	if isBefore(&job.New) {
		return nil
	}
	broken, err := p.ownHarm(ctx, job)
	if err != nil {
		return err
	}
	if len(broken) > 0 {
		return errors.New(broken[0].symptom)
	}
	err = p.observe(ctx, job)
	if err == nil && job.Patches != nil && len(job.Patches.Kept) > 0 {
		err = fmt.Errorf("%d packages were kept back: %s", len(job.Patches.Kept), names(job.Patches.Kept))
	}
	return err
}

// names returns the first packages of a list, for people.
func names(all []api.KeptPackage) string {
	const most = 20
	var out []string
	for _, k := range all[:min(len(all), most)] {
		out = append(out, k.Name)
	}
	return text.Some(out, len(all), most)
}

// failed records the state of the machine's packages after a failure, and what the set has left broken.
func (p *patchInstaller) failed(ctx context.Context, job *Job) error {
	err := p.observe(ctx, job)
	if job.Patches != nil { // the cause of the failure is known
		err = nil
	}
	if job.Kept {
		return err
	}
	return errors.Join(err, p.noteHarm(ctx, &job.New))
}

func (p *patchInstaller) cleanup(ctx context.Context, job *Job) error {
	err := errors.Join(os.RemoveAll(p.store.Path(job.New.Name, dirPatches)), os.RemoveAll(p.store.Path(job.New.Name, fileRestoring)), os.RemoveAll(p.transactionDir(job)))
	if job.Stage == StageCleaning { // a change that is put off keeps its copies
		p.reportLoader(ctx, job)
		err = errors.Join(err, p.releaseKernel(ctx, job), p.keepEarlier(job), p.pruneSaved(job.New.Name))
	}
	return err
}

func (p *patchInstaller) transactionDir(job *Job) string {
	return p.store.Path(job.New.Name, dirTransaction)
}
