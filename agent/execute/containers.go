package execute

import (
	"context"

	"redflag/agent/host/workloads"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// recordContainers records the running containers that only the agent would start after a reboot. A patch set needs the record
// from its first step on, because its rollback, a trial boot or a power cut may also reboot the machine.
func (e *Executor) recordContainers(ctx context.Context, t *task, step api.Phase) {
	if (step != api.PhaseRebooting && t.payload != api.InstallPatches) || e.system.Program("podman") == "" {
		return
	}
	boot, err := e.engine.Host.BootID()
	if err != nil { // the machine is never rebooted then
		return
	}
	now, err := (&workloads.Record{Engines: []string{"podman"}}).Look(ctx, e.system)
	if err == nil && now.EngineErr == nil { // otherwise an earlier record stays
		t.Containers = &journal.Containers{Names: now.LeftToAgent(), BootID: boot} // saved to the journal with the step
	}
}

// startContainersAfterBoot starts the recorded containers once in each later boot. Podman leaves alone those that run already. The
// checks of a patch set report a container that does not start.
func (e *Executor) startContainersAfterBoot(t *task) {
	if t.Containers == nil || len(t.Containers.Names) == 0 {
		return
	}
	boot, err := e.engine.Host.BootID()
	if err != nil || boot == t.Containers.BootID {
		return
	}
	workloads.AwaitBoot(t.agent, e.system) // their volumes may be on a file server, and a unit may be starting them
	for _, name := range t.Containers.Names {
		if err := e.engine.StartContainer(t.agent, "podman", "start", name); err != nil {
			t.log.Warn("container not started after the reboot", "name", name, telemetry.KeyError, err)
		}
	}
	if t.agent.Err() == nil {
		t.Containers.BootID = boot
		e.save(t)
	}
}
