package poll

import (
	"context"
	"time"

	"redflag/agent/host/holds"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/wire/waits"
)

// ReadOnly is why a machine with a read-only file system is degraded.
const ReadOnly = "the file system of the agent's data directory is read-only: check the disk, and mount it writable"

// Readiness reports on the machine and on the disk with the data directory. Fields stay
// nil where the system gives no answer. The free disk space includes seeded bytes of
// payloads, which an update can remove.
func Readiness(ctx context.Context, dir string, seeded int64, m *packages.Machine, windows []api.Window, held []holds.Hold) *api.Readiness {
	r := &api.Readiness{
		LoadPercent: loadPercent(), PackageLock: m.PackageLocked(), RebootPending: m.RebootPending(ctx), Metered: m.LinkMetered(ctx),
	}
	r.OnBattery, r.Battery = m.Power()
	r.NoSafetyNet = m.NoSafetyNet(ctx)
	r.MayNotPatch = m.MayNotPatch()
	if len(windows) > 0 {
		r.WindowOpen = new(api.WindowsOpen(waits.InZone(windows, m.Zone()), time.Now()))
		if !*r.WindowOpen {
			r.Blocked = append(r.Blocked, api.Blocked{Gate: "window", Reason: "the machine's own maintenance window is closed"})
		}
	}
	for _, h := range held[:min(len(held), api.MaxBlocked-len(r.Blocked))] {
		r.Blocked = append(r.Blocked, api.Blocked{Gate: api.GateHold, Reason: h.String()})
	}
	if free, total, err := durable.DiskSpace(dir); err == nil {
		free += seeded
		if free < waits.LeastFree {
			r.Degraded = "the disk is full: " + api.Bytes(free).String() + " free"
			r.DiskFull = true
		}
		r.DiskFree, r.DiskTotal = &free, &total
	}
	if durable.ReadOnly(dir) {
		r.Degraded, r.DiskFull = ReadOnly, false
	}
	return r
}
