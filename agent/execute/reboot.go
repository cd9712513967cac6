package execute

import (
	"context"
	"errors"
	"time"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/wire/failures"
)

// reboot restarts the machine. The command succeeds when the agent runs again and sees a
// new boot ID.
func (e *Executor) reboot(ctx context.Context, t *task) error {
	boot, err := e.engine.Host.BootID()
	if err != nil {
		return api.Failf(api.ErrorRefused, "the boot ID of this machine cannot be read: %w", err)
	}
	if t.Reboot != nil {
		if boot != t.Reboot.BootID {
			t.log.Info("machine has rebooted", "boot_id", boot, "took", time.Since(t.Reboot.At).Round(time.Second).String())
			return nil
		}
		return e.awaitShutdown(ctx, t) // the shutdown that stopped the agent may still be going on
	}
	err = e.beforeChange(ctx, t, api.PhaseRebooting)
	switch why, staysUp := errors.AsType[install.StayUpError](err); {
	case errors.Is(err, errNoReboot):
		return api.Failf(api.ErrorRefused, "%s; its agent would have to run with --allow-reboot", failures.RebootNotAllowed)
	case staysUp:
		return api.Failf(api.ErrorRefused, "%w", why)
	case err != nil:
		return err
	}
	e.setPhase(t, api.PhaseRebooting)
	t.Reboot = &journal.Reboot{BootID: boot, At: time.Now().UTC()}
	if err := e.journal.Save(t.Entry); err != nil {
		return err
	}
	t.log.Info("machine reboots now", "boot_id", boot)
	if err := e.engine.Host.Reboot(context.WithoutCancel(ctx)); err != nil {
		return api.Failf(api.ErrorInstall, "the reboot command failed: %w", err)
	}
	return e.awaitShutdown(ctx, t)
}

// awaitShutdown waits for the shutdown, which also ends this process.
func (e *Executor) awaitShutdown(ctx context.Context, t *task) error {
	within := e.engine.Host.GoesDownWithin()
	wait := time.NewTimer(within - time.Since(t.Reboot.At))
	defer wait.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-wait.C:
		return api.Failf(api.ErrorInstall, "the machine did not shut down within %s of the reboot command", within)
	}
}
