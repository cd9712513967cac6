package patches

import (
	"context"
	"slices"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/internal/base/backoff"
)

// A service behind a socket, such as Ubuntu's sshd, shows only to its next client that it cannot start, and a canary may have no
// client for weeks. So the agent starts sshd for a moment, before and after an install.

// tryTime is how long a service may take to start or to stop.
const tryTime = 2 * time.Minute

// safeToTry lists the services whose start changes nothing else, and whose stop leaves their clients connected. That is not true
// of services in general: libvirt starts guests, Docker rewrites the firewall, and a proxy starts the server behind it.
var safeToTry = []string{"ssh.service", "sshd.service"}

// idleServices returns those of safeToTry that wait for a client in the network.
func idleServices(now workloads.Snapshot) (idle []workloads.Workload) {
	for _, name := range safeToTry {
		if w := now.All[name]; name == w.Name && w.NetworkSocket != "" && w.Idle() && w.Daemon() {
			idle = append(idle, w)
		}
	}
	return idle
}

// recordIdleServices adds the idle services that can start to the record, and excuses the others. It leaves all of them idle.
func (p *Installer) recordIdleServices(ctx context.Context, before *workloads.Record, now workloads.Snapshot) {
	for _, w := range idleServices(now) {
		if slices.Contains(before.Failed, w.Name) {
			continue
		}
		if p.canStart(ctx, w) {
			before.Demand(w)
		} else {
			before.Excuse(w.Name)
			before.Excuse(w.NetworkSocket) // it fails with its service
		}
		makeIdle(ctx, w)
	}
}

// tryIdleServices starts the recorded services that are idle after the install. One that fails stays so, for the checks to find.
func (p *Installer) tryIdleServices(ctx context.Context, w *serviceWait) {
	if !slices.ContainsFunc(safeToTry, w.before.Ran) {
		return
	}
	if w.rebooted {
		workloads.AwaitBoot(ctx, p.host.Machine)
	}
	now, _ := w.before.Look(ctx, p.host.Machine) // the checks report an error
	for _, idle := range idleServices(now) {
		if w.before.Ran(idle.Name) && p.canStart(ctx, idle) {
			makeIdle(ctx, idle)
		}
	}
}

// canStart starts a service, and reports whether it is still free of failures a moment later.
func (p *Installer) canStart(ctx context.Context, w workloads.Workload) bool {
	if systemctl(ctx, "start", "--", w.Name) != nil || !backoff.Sleep(ctx, install.ServicesPause) {
		return false
	}
	now, err := p.host.Machine.Services(ctx, w.Name)
	return err == nil && !now[w.Name].Failed && now[w.Name].Restarts == 0
}

// makeIdle stops a service, and leaves its socket listening. Errors are ignored, because the checks find a socket that is down.
func makeIdle(ctx context.Context, w workloads.Workload) {
	ctx = context.WithoutCancel(ctx)
	_ = systemctl(ctx, "stop", "--job-mode=ignore-dependencies", "--", w.Name) // the socket may be PartOf the service
	_ = systemctl(ctx, "reset-failed", "--", w.Name, w.NetworkSocket)
	_ = systemctl(ctx, "start", "--", w.NetworkSocket)
}

func systemctl(ctx context.Context, args ...string) error {
	_, err := process.Ask(ctx, process.Question{Argv: append([]string{"systemctl"}, args...), Timeout: tryTime})
	return err
}
