package execute

import (
	"cmp"
	"context"
	"time"

	"redflag/agent/host/workloads"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// returnTime is how long after the checks a cluster manager may take to start its services again.
const returnTime = 30 * time.Second

// runningWorkloads returns the services and containers that were running before a task's next step. It normally uses the record
// from before the install. If the reboot has had to wait, that record may be outdated, so the function inspects the machine
// again.
func (e *Executor) runningWorkloads(ctx context.Context, t *task) *workloads.Record {
	if recorded := e.patches.WorkloadsBefore(t.Install); recorded != nil && !t.rebootWaits {
		return recorded
	}
	return workloads.Take(ctx, e.system)
}

// recordServicesNotEnabled records, before a reboot, the running services that are not enabled and so will not start again.
func (e *Executor) recordServicesNotEnabled(ctx context.Context, t *task) {
	boot, err := e.engine.Host.BootID()
	if err != nil || (t.NotEnabled != nil && t.NotEnabled.BootID != boot) { // an earlier reboot has stopped these services
		return
	}
	t.NotEnabled = nil
	if some := e.runningWorkloads(ctx, t).NotEnabled(); some != nil {
		t.NotEnabled = &journal.NotEnabled{BootID: boot, Record: some} // saved to the journal before the reboot
	}
}

// reportEndedServices adds to a command's result the services that did not start after the reboot because they are not enabled.
// The function runs after the owner's hooks, because a hook may start those services.
func (e *Executor) reportEndedServices(t *task) {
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
