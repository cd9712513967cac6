package comeback

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/api"
)

// unit has the properties of a unit of systemd, by name.
type unit map[string]string

// starters are the properties that name the units which start a unit.
var starters = []string{"WantedBy", "RequiredBy", "UpheldBy", "BoundBy", "TriggeredBy"}

// units is what systemd knows about the start of a machine's units.
type units struct {
	sys    *system.System
	byName map[string]unit
	// booted is how long after the kernel's start systemd finished the boot; 0 if it has not.
	booted time.Duration
}

func readUnits(ctx context.Context, sys *system.System) (*units, error) {
	show := func(args ...string) (string, error) {
		return process.Ask(ctx, process.Question{Argv: append([]string{"systemctl", "--no-pager", "show"}, args...), Timeout: answerTime})
	}
	properties := "Id,LoadState,ActiveState,SubState,Type,UnitFileState,FragmentPath,SourcePath,DropInPaths,BusName,ExecStart," +
		"InactiveExitTimestampMonotonic," + strings.Join(starters, ",")
	finished, err := show("--property=FinishTimestampMonotonic", "--value")
	var out string
	if err == nil {
		out, err = show("--all", "--property="+properties, "--", "*.service", "*.socket", "*.timer", "*.path", "*.target")
	}
	if err != nil {
		return nil, fmt.Errorf("systemd does not answer: %w", err)
	}
	return &units{sys: sys, byName: parseUnits(out), booted: microseconds(finished)}, nil
}

func microseconds(number string) time.Duration {
	n, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64) // a time that is missing is 0
	return time.Duration(n) * time.Microsecond
}

// parseUnits reads the output of systemctl show. It joins the values of a property that has several lines.
func parseUnits(out string) map[string]unit {
	all := map[string]unit{}
	for block := range strings.SplitSeq(out, "\n\n") {
		u := unit{}
		for line := range strings.Lines(block) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			u[key] = strings.TrimSpace(u[key] + " " + value)
		}
		all[u["Id"]] = u
	}
	return all
}

// startedAgain returns the units that something starts after a reboot: at once, or when they are needed.
func (all *units) startedAgain() map[string]bool {
	started := map[string]bool{}
	starts := map[string][]string{}
	var next []string
	for name, u := range all.byName {
		needsNoOther := !all.needsStarter(u)
		for _, property := range starters {
			for by := range strings.FieldsSeq(u[property]) {
				starts[by] = append(starts[by], name)
				needsNoOther = needsNoOther || all.byName[by] == nil // a device or a mount
			}
		}
		if needsNoOther {
			next = append(next, name)
		}
	}
	for len(next) > 0 {
		name := next[0]
		next = next[1:]
		if !started[name] {
			started[name] = true
			next = append(next, starts[name]...)
		}
	}
	return started
}

// needsStarter reports whether a unit stays down after a reboot unless another unit starts it. In doubt it reports false:
// programs start the units that a distribution ships without a way to enable them, and those that are transient.
func (all *units) needsStarter(u unit) bool {
	if u["LoadState"] != "loaded" || strings.Contains(u["DropInPaths"], "pacemaker") { // the cluster manager starts its services
		return false
	}
	switch u["UnitFileState"] {
	case "disabled", "linked", "linked-runtime":
		return !all.isActivatedByBus(u["BusName"])
	case "static":
		began := microseconds(u["InactiveExitTimestampMonotonic"])
		isAdmins := strings.HasPrefix(u["FragmentPath"], "/etc/") || strings.HasPrefix(u["FragmentPath"], "/usr/local/")
		return isAdmins && strings.HasSuffix(u["Id"], ".service") && u["BusName"] == "" && began > all.booted
	case "generated":
		return u.isInitScript() || slices.Contains([]string{".container", ".kube", ".pod"}, path.Ext(u["SourcePath"]))
	}
	return false
}

func (all *units) isActivatedByBus(name string) bool {
	return name != "" && slices.ContainsFunc([]string{"usr/share", "usr/local/share"}, func(dir string) bool {
		return all.sys.Exists(dir + "/dbus-1/system-services/" + name + ".service")
	})
}

func (u unit) isInitScript() bool { return strings.Contains(u["SourcePath"], "/init.d/") }

// isRunningDaemon reports whether a unit is a service with a process that is meant to keep running. A login prompt is none.
func (u unit) isRunningDaemon() bool {
	running := u["ActiveState"] == "reloading" || (u["ActiveState"] == "active" && u["SubState"] != "exited")
	return running && strings.HasSuffix(u["Id"], ".service") && u["Type"] != "oneshot" && !strings.Contains(u["Id"], "getty")
}

// unstartedServices returns the running services that nothing starts after a reboot, sorted.
func (all *units) unstartedServices() []string {
	started := all.startedAgain()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all.byName)), func(name string) bool {
		return started[name] || !all.byName[name].isRunningDaemon()
	})
}

// remedy says how to make a service start at boot.
func (u unit) remedy() string {
	switch {
	case u["UnitFileState"] == "static":
		return "stop it, or run: systemctl add-wants multi-user.target " + u["Id"]
	case u["UnitFileState"] == "generated" && !u.isInitScript():
		return "stop it, or add WantedBy=multi-user.target to the section [Install] of " + u["SourcePath"]
	}
	return "stop it, or run: systemctl enable " + u["Id"]
}

// unstarted returns the running services and containers that nothing starts after a reboot. The agent never starts them
// itself, because a cluster manager may own them. Only systemd can tell what starts at boot.
func unstarted(ctx context.Context, sys *system.System) (found Obstacles) {
	if !sys.HasSystemd() {
		return nil
	}
	all, err := readUnits(ctx, sys)
	if err != nil {
		return Obstacles{{Unknown, "systemd does not say which services run", "see what systemctl status reports"}}
	}
	for _, name := range all.unstartedServices() {
		found = append(found, Obstacle{Services, name + notStarted, all.byName[name].remedy()})
	}
	return append(found, unstartedContainers(ctx, all)...)
}

// notStarted follows the name of a service or a container in a reason.
const notStarted = " is running, and nothing would start it again"

const (
	// listLife is how long NotEnabled keeps its list while no unit starts or stops. listTime is how long a poll waits for it.
	listLife = time.Hour
	listTime = 5 * time.Second
)

// NotEnabled lists the running services that a reboot would end. The zero value is ready, and safe for concurrent use.
type NotEnabled struct{ cached system.Cached[[]string] }

// Of returns the first of these services on a machine.
func (n *NotEnabled) Of(ctx context.Context, sys *system.System) []string {
	if !sys.HasSystemd() {
		return nil
	}
	return *n.cached.GetFor(sys.UnitsChanged(), listLife, func() *[]string {
		ctx, cancel := context.WithTimeout(ctx, listTime)
		defer cancel()
		var names []string
		if all, err := readUnits(ctx, sys); err == nil { // an install reports a systemd that does not answer
			names = all.unstartedServices()
		}
		return new(names[:min(len(names), api.MaxBlocked)])
	})
}
