package patches

import (
	"context"
	"errors"
	"slices"

	"redflag/agent/host/boot"
	"redflag/agent/install"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/distro/kernelname"
)

// Some machines boot a copy of the kernel, which can outlast the kernel's package and so its modules. A rollback
// replaces that copy before it removes the package. If it cannot, the kernel stays installed.

func (p *Installer) loader() boot.Loader { return boot.LoaderOf(p.host.Machine.System) }

// whyLoaderNeeds says why the machine might still boot a kernel of this version after its removal, or "".
// It considers all flavours, because a rollback removes or keeps them together.
func (p *Installer) whyLoaderNeeds(version string) string {
	return p.loader().WhyNeeded(func(release string) bool { return kernelname.Parse(release).Version == version })
}

// restoreFirmware makes a Raspberry Pi boot an installed kernel that does not match leaves.
func (p *Installer) restoreFirmware(leaves boot.Match) error {
	if !p.mayChangeBootLoader() {
		return nil
	}
	return p.loader().RestoreFirmware(leaves)
}

// repairFirmware restores the firmware's copy after a failure, and before a reboot. If the copy stays broken,
// boot.Loader.FirmwareRisk prevents the reboot.
func (p *Installer) repairFirmware(job *install.Job) {
	if err := p.restoreFirmware(boot.NoKernel); err != nil {
		job.Log.Warn("firmware's copy of the kernel not restored", telemetry.KeyError, err)
	}
}

// keepingBootable calls run, which makes the changes of a rollback, so that the machine can lose its power at any time.
// It restores the firmware's copy again afterwards, because a downgrade may have rebuilt the initramfs of a kernel
// that was about to leave.
func (p *Installer) keepingBootable(job *install.Job, changes []api.PackageChange, run func() error) error {
	var removed []kernelname.Release
	for _, c := range changes {
		if _, release := kernelname.Split(kernelname.WithoutSignature(c.Name)); c.Version == "" && kernelname.IsImage(c.Name) && release.Version != "" {
			removed = append(removed, release)
		}
	}
	if len(removed) == 0 { // trouble with the firmware's partition must not hold up other packages
		return run()
	}
	leaves := func(release string) bool { return slices.Contains(removed, kernelname.Parse(release)) }
	if !transaction.Pending(p.transactionDir(job)) { // otherwise the removal has begun, and run must await it
		if why := p.loader().WhyNeeded(leaves); why != "" {
			return kernelStaysError(why)
		}
		if err := p.restoreFirmware(leaves); err != nil {
			return err
		}
	}
	err := run()
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	return errors.Join(err, p.restoreFirmware(leaves))
}

// checkLoaderNeedsNoKernelRPM returns an error if a rollback with dnf or zypper has left a kernel for the boot loader's sake.
func (p *Installer) checkLoaderNeedsNoKernelRPM(ctx context.Context, job *install.Job) error {
	r, err := p.remainingRollbackRPM(ctx, job)
	if err != nil || r.loaderNeeds == "" {
		return err
	}
	return kernelStaysError(r.loaderNeeds)
}

func kernelStaysError(why string) error {
	return api.Failf(api.ErrorBoot, "the kernel of the patch set stays installed, because %s", why)
}
