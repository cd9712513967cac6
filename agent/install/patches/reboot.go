package patches

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/failures"
)

const (
	// fileReboots is the file in which patch sets keep what later decisions about reboots need.
	fileReboots = "restarts.json"
	maxReboots  = 64 << 10 // bytes
)

// rebootRecord is what the agent remembers about reboots and kernels between patch sets. It is stored in
// fileReboots.
type rebootRecord struct {
	// Unbooted is the new kernel that did not start when the machine rebooted for the patch set Set.
	Unbooted string `json:"unbooted,omitempty"`
	Set      string `json:"set,omitempty"`
	// RejectedBy is the last patch set whose new kernel was rolled back after a trial boot.
	RejectedBy string `json:"rejected_by,omitempty"`
	// Rejected lists the releases of rolled-back kernels that are still installed. One of them could become GRUB's
	// default again when a newer kernel is removed.
	Rejected []string `json:"rejected,omitempty"`
	// ChangedIn is the ID of the boot in which a patch set with the reboot policy "always" last began to install
	// packages.
	ChangedIn string `json:"changed_in,omitempty"`
	// Refused says why the machine refused or deferred a reboot during the boot BootID.
	Refused string `json:"refused,omitempty"`
	BootID  string `json:"boot_id,omitempty"`
	// Files is the earlier state of /boot, with which it is compared before a reboot.
	Files bootFiles `json:"files,omitzero"`
	// Loader records when the boot loader was changed, so that a rollback knows whether the machine has booted with
	// it.
	Loader newLoader `json:"loader,omitzero"`
}

// readRebootRecord reads the stored record of reboots. If the machine has rebooted since it refused a reboot, the returned record
// no longer has that refusal.
func (p *Installer) readRebootRecord(artifact string) (r rebootRecord, err error) {
	err = durable.ReadJSON(p.store.Path(artifact, fileReboots), maxReboots, &r)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if boot, _ := p.host.BootID(); boot != r.BootID {
		r.Refused = ""
	}
	return r, err
}

// decideReboot returns whether the machine must reboot after the install. A kernel that failed to boot with an earlier patch set
// is no reason to reboot. A retry of that same set does reboot into the kernel, because an operator has asked for the retry.
func (p *Installer) decideReboot(ctx context.Context, job *install.Job) (install.Restart, error) {
	if job.IsRollback {
		return p.rollbackRestart(ctx, job)
	}
	policy := job.Spec().Reboot
	if policy != api.RebootIfNeeded && policy != api.RebootAlways {
		return install.RestartNone, nil
	}
	if waits, err := p.nextKernelHasFailedScript(job); waits || err != nil {
		return install.RestartNone, err
	}
	last, err := p.readRebootRecord(job.New.Name)
	if err != nil {
		return install.RestartNone, err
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
		return install.RestartSystem, nil
	}
	outdated, err := p.outdatedServices(job)
	if err != nil {
		return install.RestartNone, err
	}
	if len(outdated) > 0 {
		fmt.Fprintln(&job.Out, "The machine needs a reboot, because services still run replaced code:", strings.Join(outdated, ", "))
		return install.RestartSystem, nil
	}
	if why == nil {
		fmt.Fprintln(&job.Out, "The package manager has not said whether the machine needs a reboot; dnf needs dnf-plugins-core or dnf5-plugins for that.")
	}
	return install.RestartNone, nil
}

// outdatedServices returns the services that still run replaced code, if the patch set asks for a reboot in that case. The agent
// is left out, because the agent's own package restarts it. If reboots are forbidden, the result is empty, and scans report those
// services instead.
func (p *Installer) outdatedServices(job *install.Job) ([]string, error) {
	if job.Empty || job.NoReboot {
		return nil, nil
	}
	set, err := readSet(p.store.Files(&job.New, job.New.FileName))
	if err != nil || !set.RebootForServices {
		return nil, err
	}
	services, _ := p.host.Machine.OutdatedServices() // errors are ignored here, because the next scan reports services that could not be examined
	return slices.DeleteFunc(services, func(name string) bool { return name == "redflag-agent.service" }), nil
}

// recordBootState saves the state of /boot and the boot ID before a patch set changes any package. Later decisions
// about reboots and rollbacks need them.
func (p *Installer) recordBootState(job *install.Job) error {
	return errors.Join(p.recordBootFiles(job), p.recordLoaderChange(job), p.recordOwedReboot(job))
}

// recordOwedReboot stores the current boot ID when a patch set with the reboot policy "always" begins, so that a
// retry knows whether the reboot has happened.
func (p *Installer) recordOwedReboot(job *install.Job) error {
	if job.Empty || job.Spec().Reboot != api.RebootAlways {
		return nil
	}
	r, _ := p.readRebootRecord(job.New.Name) // an unreadable file is overwritten below
	r.ChangedIn, _ = p.host.BootID()         // errors are ignored, because without a boot ID the machine is never rebooted
	return durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r)
}

// missedReboot reports whether the previous attempt installed packages and then failed, and the machine has not
// rebooted since.
func (p *Installer) missedReboot(job *install.Job) bool {
	r, _ := p.readRebootRecord(job.New.Name) // errors are ignored here, because decideReboot reports them
	boot, err := p.host.BootID()
	failed := job.Old != nil && job.Old.Unproven
	return failed && err == nil && r.ChangedIn == boot
}

// verifyKernel returns an error if the machine has rebooted for a new kernel, but still runs an older one. If there
// was no reboot, it checks that the default kernel could boot.
func (p *Installer) verifyKernel(ctx context.Context, job *install.Job) error {
	if job.IsRollback {
		return p.VerifyRevert(ctx, job)
	}
	if job.Restart != install.RestartSystem && !job.Late {
		return p.checkDefaultKernel(job, false)
	}
	if !job.ForKernel || job.Restart != install.RestartSystem {
		return nil
	}
	kernel := p.host.Machine.PendingKernel(ctx)
	if kernel == "" {
		return nil
	}
	r, _ := p.readRebootRecord(job.New.Name) // an unreadable file is overwritten below
	r.Unbooted = kernel
	r.Set = job.New.Version
	if err := durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r); err != nil {
		return err
	}
	return api.Failf(api.ErrorBoot, "the machine has rebooted, and did not boot the new kernel: %s; check the default of its boot loader, then retry", kernel)
}

// PostponeReboot records that the machine has refused to reboot. The patch set stays installed,
// because its packages work without the reboot.
func (p *Installer) PostponeReboot(job *install.Job, why error) {
	fmt.Fprintf(&job.Out.All, "the machine should reboot, and has refused: %v\n", why)
	r, err := p.readRebootRecord(job.New.Name)
	if err == nil {
		r.Refused = install.ClipCause(why.Error())
		r.BootID = job.BootID
		err = durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r)
	}
	if err != nil {
		job.Log.Warn("refused reboot not recorded", telemetry.KeyError, err)
	}
}

// RefusedReboot returns why the machine has refused a patch set's reboot since it last booted, or "" if it has not. It
// leaves out a deferred reboot, whose reasons can end.
func (p *Installer) RefusedReboot() string {
	r, _ := p.readRebootRecord(api.PatchesArtifact) // an unreadable file counts as no refusal
	if failures.WhyDeferred(r.Refused) != "" {
		return ""
	}
	return r.Refused
}
