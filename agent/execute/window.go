package execute

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/backoff"
)

// waitsForWindow is what operators see while a restart is delayed.
const waitsForWindow = "the update is written; the machine restarts when its maintenance window opens"

// awaitWindow returns nil once a command may restart the machine.
func (e *Executor) awaitWindow(ctx context.Context, log hclog.Logger, en *journal.Entry) error {
	cmd := en.Command
	if e.mayRestart(cmd, time.Now()) {
		return nil
	}
	log.Info("restart waits for the maintenance window")
	e.announce(ctx, en, api.Change{Phase: api.PhaseWaiting})
	e.setWaiting(waitsForWindow)
	defer e.setWaiting("")
	for !e.mayRestart(cmd, time.Now()) { // both the settings and the clock can change
		if !backoff.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// mayRestart reports whether the windows of the rollout, the settings and the machine are open.
// Windows that this version cannot parse are ignored: they would block the agent forever.
func (e *Executor) mayRestart(cmd api.Command, now time.Time) bool {
	ofRollout, _ := api.ParseWindows(cmd.Windows)
	var set []api.Window
	if e.settings != nil {
		set, _ = e.settings().Windows(api.SettingWindows)
	}
	return api.WindowsOpen(ofRollout, now) && api.WindowsOpen(set, now) && api.WindowsOpen(e.windows, now)
}
