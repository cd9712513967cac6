package execute

import (
	"cmp"
	"context"
	"time"

	"redflag/agent/journal"
	"redflag/agent/workloads"
	"redflag/api"
	"redflag/internal/telemetry"
)

// returnTime is how long after the checks a cluster manager may take to start its services again.
const returnTime = 30 * time.Second

// workingBefore returns what was working before the next step of a task. If its restart has waited, the machine has been in
// service since the install.
func (e *Executor) workingBefore(ctx context.Context, t *task) *workloads.Record {
	if recorded := e.engine.WorkingBefore(t.Install); recorded != nil && !t.restartWaits {
		return recorded
	}
	return workloads.Take(ctx, e.system)
}

// noteNotEnabled records what the restart that follows would end for good.
func (e *Executor) noteNotEnabled(ctx context.Context, t *task) {
	boot, err := e.engine.Host.BootID()
	if err != nil || (t.NotEnabled != nil && t.NotEnabled.BootID != boot) { // an earlier restart of the task has ended them
		return
	}
	t.NotEnabled = nil
	if some := e.workingBefore(ctx, t).NotEnabled(); some != nil {
		t.NotEnabled = &journal.NotEnabled{BootID: boot, Record: some} // the restart journals it
	}
}

// noteEnded adds to a task's result what its restart has ended. It follows the hooks, which may start services again.
func (e *Executor) noteEnded(t *task) {
	before := t.NotEnabled
	t.NotEnabled = nil
	if boot, _ := e.engine.Host.BootID(); before == nil || before.BootID == boot {
		return
	}
	ended, err := before.Ended(context.WithoutCancel(t.agent), e.system, returnTime)
	if err != nil {
		t.log.Warn("services not checked after the reboot", telemetry.KeyError, err)
	}
	for _, w := range ended {
		t.log.Warn("reboot has ended a service that is not enabled", "name", w.Name)
		t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
		t.Log.EndedServices = append(t.Log.EndedServices, w.Word())
	}
}
