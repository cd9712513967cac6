package install

import (
	"cmp"
	"context"
	"fmt"

	"redflag/agent/install/slots"
	"redflag/api"
)

// slotInstaller installs a system image on a device with two system partitions (A/B slots). It writes the inactive
// slot, and confirms it once the device has booted it and passed the health checks. A rollback boots the other slot
// again.
type slotInstaller struct{ FileInstaller }

// updater is the program that manages the slots of a device.
type updater interface {
	// Origin returns the device's current boot state.
	Origin(ctx context.Context) (*slots.Origin, error)
	// Install writes an image to the inactive slot, and makes the bootloader try that slot next.
	Install(ctx context.Context, image string, from *slots.Origin) error
	// Confirm tells the bootloader that the running slot works.
	Confirm(ctx context.Context) error
	// Restore makes the bootloader start the slot that ran before the install.
	Restore(ctx context.Context, to *slots.Origin) error
}

func (s *slotInstaller) updater(job *Job) updater {
	how := job.Spec()
	if how.Kind() == api.InstallRAUC {
		return &slots.RAUC{Timeout: job.StepTimeout(), Out: &job.Out}
	}
	return &slots.SWUpdate{Slots: how.Slots, Args: how.Args, TempDir: s.Store.Path(job.New.Name, "tmp"), Timeout: job.StepTimeout(), Out: &job.Out}
}

func (s *slotInstaller) Stage(ctx context.Context, job *Job) error {
	if _, err := s.updater(job).Origin(ctx); err != nil {
		return err
	}
	if job.Spec().Kind() == api.InstallRAUC && slots.HasMarkGoodService(ctx) { // only a warning, because an image that removes this unit must still be installable
		fmt.Fprintln(&job.Out.All, "rauc-mark-good.service is enabled: if the new image has it too, the bootloader keeps a system in which the agent does not start")
	}
	return s.FileInstaller.Stage(ctx, job)
}

func (s *slotInstaller) Apply(ctx context.Context, job *Job) (Restart, error) {
	now, err := s.updater(job).Origin(ctx)
	if err != nil {
		return RestartNone, err
	}
	if job.Origin == nil {
		job.Origin = now
	}
	if now.Slot != job.Origin.Slot {
		// The device restarted before the end of the install was journalled. Another install
		// would overwrite the old system.
		return s.FileInstaller.Apply(ctx, job)
	}
	if err := s.ensureIntact(job); err != nil {
		return RestartNone, err
	}
	if err := job.countTry(); err != nil { // this also writes job.Origin to the journal
		return RestartNone, err
	}
	if err := s.updater(job).Install(ctx, s.Store.Files(&job.New, job.New.FileName), job.Origin); err != nil {
		return RestartNone, err
	}
	_, err = s.FileInstaller.Apply(ctx, job)
	return RestartSystem, err
}

func (s *slotInstaller) Verify(ctx context.Context, job *Job) error {
	now, err := s.updater(job).Origin(ctx)
	if err != nil {
		return err
	}
	if now.Slot == job.Origin.Slot {
		return api.Failf(api.ErrorHealth, "the new system did not start: the bootloader has fallen back to slot %s", now.Slot)
	}
	job.New.Slot = now.Slot
	return nil
}

func (s *slotInstaller) CheckInstalled(ctx context.Context, job *Job) error {
	return s.checkSlot(ctx, job, job.New.Slot)
}

// Commit tells the bootloader to keep the new slot. It first checks again that this slot runs, because a watchdog
// may have rebooted the device during the health checks.
func (s *slotInstaller) Commit(ctx context.Context, job *Job) error {
	if err := s.Verify(ctx, job); err != nil {
		return err
	}
	return s.updater(job).Confirm(ctx)
}

func (s *slotInstaller) Revert(ctx context.Context, job *Job) error {
	if job.Origin == nil {
		return nil // nothing was written
	}
	if err := s.updater(job).Restore(ctx, job.Origin); err != nil {
		return err
	}
	job.Restart = RestartNone
	if s.VerifyRevert(ctx, job) != nil {
		job.Restart = RestartSystem
	}
	return s.FileInstaller.Revert(ctx, job)
}

// Keep confirms the new slot if the device runs it, because the bootloader would otherwise fall back later.
func (s *slotInstaller) Keep(ctx context.Context, job *Job) error {
	if job.Origin == nil || s.checkSlot(ctx, job, job.Origin.Slot) == nil {
		return s.Revert(ctx, job)
	}
	return cmp.Or(s.updater(job).Confirm(ctx), ErrIrreversible)
}

// VerifyRevert checks that the device runs the old slot (system partition) again. It then marks that slot as working, so that the
// bootloader stops counting boot attempts.
func (s *slotInstaller) VerifyRevert(ctx context.Context, job *Job) error {
	if err := s.checkSlot(ctx, job, job.Origin.Slot); err != nil {
		return err
	}
	return s.updater(job).Confirm(ctx)
}

// checkSlot returns an error unless the device has booted the given slot.
func (s *slotInstaller) checkSlot(ctx context.Context, job *Job, slot string) error {
	now, err := s.updater(job).Origin(ctx)
	if err == nil && now.Slot != slot {
		return fmt.Errorf("the device runs slot %s, not %s", now.Slot, slot)
	}
	return err
}
