package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"redflag/internal/base/durable"
)

const (
	timer     = "redflag-trial.timer"
	fileTimer = "etc/systemd/system/" + timer

	// timerUnit is not enabled: only the kernel arguments of a trial start it. It also runs in emergency mode.
	timerUnit = `[Unit]
Description=Return to the previous kernel unless the RedFlag agent starts
DefaultDependencies=no
IgnoreOnIsolate=yes

[Timer]
OnActiveSec=%.0f
AccuracySec=1
Unit=reboot.target
`
)

func (g GRUB) writeTimer(ctx context.Context, within time.Duration) error {
	if !g.sys.Exists("run/systemd/system") {
		return nil
	}
	if err := g.StopTimer(ctx); err != nil { // after a power cut, this boot may be a trial already
		return err
	}
	return durable.WriteFile(g.sys.Path(fileTimer), fmt.Appendf(nil, timerUnit, within.Seconds()), 0o644)
}

// StopTimer says that the agent runs, and decides from now on how the trial ends.
func (g GRUB) StopTimer(ctx context.Context) error {
	if g.argument(marker) != "trial" || !g.sys.Exists(fileTimer) {
		return nil
	}
	return g.run(ctx, "systemctl", "stop", timer)
}

func (g GRUB) removeTimer(ctx context.Context) error {
	err := g.StopTimer(ctx)
	return errors.Join(err, os.RemoveAll(g.sys.Path(fileTimer)))
}
