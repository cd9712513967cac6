package execute

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/journal"
	"redflag/api"
)

// reboot restarts the machine. The command succeeds when the agent runs again and sees a
// new boot ID.
func (e *Executor) reboot(ctx context.Context, log hclog.Logger, en *journal.Entry) error {
	boot, err := e.engine.Host.BootID()
	if err != nil {
		return api.Failf(api.ErrorRefused, "the boot ID of this machine cannot be read: %w", err)
	}
	if en.Reboot != nil {
		if boot != en.Reboot.BootID {
			log.Info("machine has rebooted", "boot_id", boot, "took", time.Since(en.Reboot.At).Round(time.Second).String())
			return nil
		}
		return e.awaitShutdown(ctx, en) // the shutdown that stopped the agent may still be going on
	}
	if !e.allowReboot {
		return api.Failf(api.ErrorRefused, "this machine does not let RedFlag restart it; its agent would have to run with --allow-reboot")
	}
	if why := e.rebootBlocker(); why != "" {
		return api.Failf(api.ErrorRefused, "the machine is not restarted now: %s", why)
	}
	if err := e.pointOfNoReturn(ctx, en, api.PhaseRebooting); err != nil {
		return err
	}
	if en.Command.Announce == api.AnnounceAsk && (e.rebootBlocker() != "" || !e.mayRestart(en.Command, time.Now())) { // the answer can take hours
		return api.Failf(api.ErrorRefused, "the machine is not restarted now: %s", cmp.Or(e.rebootBlocker(), "its maintenance window has closed"))
	}
	e.setPhase(api.PhaseRebooting)
	en.Reboot = &journal.Reboot{BootID: boot, At: time.Now().UTC()}
	if err := e.journal.Save(en); err != nil {
		return err
	}
	log.Info("machine reboots now", "boot_id", boot)
	if err := e.engine.Host.Reboot(context.WithoutCancel(ctx)); err != nil {
		return api.Failf(api.ErrorInstall, "the reboot command failed: %w", err)
	}
	return e.awaitShutdown(ctx, en)
}

// awaitShutdown waits for the shutdown, which also ends this process.
func (e *Executor) awaitShutdown(ctx context.Context, en *journal.Entry) error {
	within := e.engine.Host.GoesDownWithin()
	wait := time.NewTimer(within - time.Since(en.Reboot.At))
	defer wait.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-wait.C:
		return api.Failf(api.ErrorInstall, "the machine did not shut down within %s of the reboot command", within)
	}
}

// rebootBlocker returns the reason not to restart the machine now, or "".
func (e *Executor) rebootBlocker() string {
	r := e.readiness()
	if why := (api.Gates{}).Closed(r, 0); why != "" {
		return why
	}
	if r != nil && r.PackageLock != nil && *r.PackageLock {
		return "the package manager's lock is held"
	}
	return ""
}
