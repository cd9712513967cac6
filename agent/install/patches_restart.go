package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
)

const (
	// fileRestarts records the restarts of patch sets that did not happen, or did not help.
	fileRestarts = "restarts.json"
	maxRestarts  = 64 << 10 // bytes
)

// restarts is the content of fileRestarts.
type restarts struct {
	// Unbooted is the pending kernel that the machine did not start when it restarted for the patch set Set.
	Unbooted string `json:"unbooted,omitempty"`
	Set      string `json:"set,omitempty"`
	// RejectedBy is the last patch set whose kernel was rolled back with GRUB.
	RejectedBy string `json:"rejected_by,omitempty"`
	// Rejected has the releases of such kernels that are still installed. The rollback of a newer one can uncover them.
	Rejected []string `json:"rejected,omitempty"`
	// ChangedIn is the boot in which a set that always restarts has last begun to install packages.
	ChangedIn string `json:"changed_in,omitempty"`
	// Refused says why the machine did not restart in the boot BootID.
	Refused string `json:"refused,omitempty"`
	BootID  string `json:"boot_id,omitempty"`
	// Files is what the check before a reboot compares /boot with.
	Files bootFiles `json:"files,omitzero"`
	// Loader tells a rollback that the machine has not booted with a new loader yet.
	Loader newLoader `json:"loader,omitzero"`
}

// restarts reads fileRestarts. A refusal of an earlier boot is left out.
func (p *patchInstaller) restarts(artifact string) (r restarts, err error) {
	if err = durable.ReadJSON(p.store.Path(artifact, fileRestarts), maxRestarts, &r); errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if boot, _ := p.host.BootID(); boot != r.BootID {
		r.Refused = ""
	}
	return r, err
}

// restart decides whether the machine restarts after the install. A kernel that an earlier set could not
// boot is no reason. The same set tries again, because an operator has asked for that.
func (p *patchInstaller) restart(ctx context.Context, job *Job) (Restart, error) {
	if job.Kept {
		return p.restartBack(ctx, job)
	}
	policy := job.how().Reboot
	if policy != api.RebootIfNeeded && policy != api.RebootAlways {
		return RestartNone, nil
	}
	if waits, err := p.awaitsScripts(job); waits || err != nil {
		return RestartNone, err
	}
	last, err := p.restarts(job.New.Name)
	if err != nil {
		return RestartNone, err
	}
	kernel := p.host.Machine.PendingKernel(ctx)
	job.ForKernel = kernel != "" && (kernel != last.Unbooted || job.New.Version == last.Set)
	if p.grub().Rejects() {
		job.ForKernel = job.New.Version == last.RejectedBy
	}
	why := p.host.Machine.PackagesNeedReboot(ctx)
	requested := why != nil && *why != ""
	owed := job.ForKernel || last.Refused != "" || requested
	if owed || (policy == api.RebootAlways && !job.Empty) {
		return RestartSystem, nil
	}
	outdated, err := p.outdatedServices(job)
	if err != nil {
		return RestartNone, err
	}
	if len(outdated) > 0 {
		fmt.Fprintln(&job.out, "The machine needs a reboot, because services still run replaced code:", strings.Join(outdated, ", "))
		return RestartSystem, nil
	}
	if why == nil {
		fmt.Fprintln(&job.out, "The package manager has not said whether the machine needs a reboot; dnf needs the package dnf-utils for that.")
	}
	return RestartNone, nil
}

// outdatedServices returns the services for which the set wants a restart. The agent is not among them, because its own
// package restarts it. A machine that may not restart owes none: its scans name the services until someone restarts them.
func (p *patchInstaller) outdatedServices(job *Job) ([]string, error) {
	if job.Empty || job.NoReboot {
		return nil, nil
	}
	set, err := readSet(p.store.Files(&job.New, job.New.FileName))
	if err != nil || !set.RebootForServices {
		return nil, err
	}
	services, _ := p.host.Machine.OutdatedServices() // the next scan reports if some were not examined
	return slices.DeleteFunc(services, func(name string) bool { return name == "redflag-agent.service" }), nil
}

// noteChange records what later decisions about reboots need to know of the time before a set's first change.
func (p *patchInstaller) noteChange(job *Job) error {
	return errors.Join(p.noteBootFiles(job), p.noteLoader(job), p.noteOwedRestart(job))
}

// noteOwedRestart records that a set which always restarts begins to install packages.
func (p *patchInstaller) noteOwedRestart(job *Job) error {
	if job.Empty || job.how().Reboot != api.RebootAlways {
		return nil
	}
	r, _ := p.restarts(job.New.Name) // a damaged file is replaced
	r.ChangedIn, _ = p.host.BootID() // without one the machine does not restart either
	return durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r)
}

// missedRestart reports whether the current set has left its packages, and has failed before its restart.
func (p *patchInstaller) missedRestart(job *Job) bool {
	r, _ := p.restarts(job.New.Name) // restart reports the error
	boot, err := p.host.BootID()
	failed := job.Old != nil && job.Old.Unproven
	return failed && err == nil && r.ChangedIn == boot
}

// verifyKernel returns an error if the machine has restarted for a kernel, and runs an older one. Without a restart it
// looks at the kernel that the next one will start.
func (p *patchInstaller) verifyKernel(ctx context.Context, job *Job) error {
	if job.Kept {
		return p.verifyRevert(ctx, job)
	}
	if job.Restart != RestartSystem && !job.Late {
		return p.checkDefaultKernel(job, false)
	}
	if !job.ForKernel || job.Restart != RestartSystem {
		return nil
	}
	kernel := p.host.Machine.PendingKernel(ctx)
	if kernel == "" {
		return nil
	}
	r, _ := p.restarts(job.New.Name) // a damaged file is replaced
	r.Unbooted = kernel
	r.Set = job.New.Version
	if err := durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r); err != nil {
		return err
	}
	return api.Failf(api.ErrorBoot, "the machine has rebooted, and did not boot the new kernel: %s; check the default of its boot loader, then retry", kernel)
}

// postpone implements postponer. The packages work without the restart, so the set stays.
func (p *patchInstaller) postpone(job *Job, why error) {
	fmt.Fprintf(&job.out.all, "the machine should reboot, and has refused: %v\n", why)
	r, err := p.restarts(job.New.Name)
	if err == nil {
		r.Refused, r.BootID = clip(why.Error()), job.BootID
		err = durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r)
	}
	if err != nil {
		job.Log.Warn("refused reboot not recorded", telemetry.KeyError, err)
	}
}

// RefusedReboot says why the machine has not restarted for a patch set since it booted, or "".
func (e *Engine) RefusedReboot() string {
	r, _ := e.patches().restarts(api.PatchesArtifact) // without the file none is known
	return r.Refused
}
