package system

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/agent/host/process"
)

// systemctlTime is how long systemd may take to answer.
const systemctlTime = time.Minute

// terminatedStatus is the exit code with which programs such as Java answer a request to stop.
const terminatedStatus = "143"

// Service is a service or a socket as systemd describes it. A socket is Running while it listens.
type Service struct {
	Name string `json:"name"`
	// Running means that a process of the service runs, Failed that it has crashed or could not start, and
	// Starting that systemd is starting or stopping it, or is about to.
	Running  bool `json:"running,omitempty"`
	Failed   bool `json:"failed,omitempty"`
	Starting bool `json:"starting,omitempty"`
	// Retrying means that the service has Failed, and that systemd starts it again after a pause.
	Retrying bool `json:"retrying,omitempty"`
	// EndedWell means that the service has Failed without a crash: it waits to run again after a success, or has obeyed a
	// request to stop with an exit code other than 0.
	EndedWell bool `json:"ended_well,omitempty"`
	// Restarts counts the automatic restarts since somebody last started the service.
	Restarts int `json:"restarts,omitempty"`
	// Enabled means that the service or its socket starts with the machine. BySocket means that only the socket does.
	Enabled  bool `json:"enabled,omitempty"`
	BySocket bool `json:"by_socket,omitempty"`
	// NetworkSocket is the socket that now listens to the network for the service, or "". Any client can then start the service.
	NetworkSocket string `json:"-"`
	// OnDemand means that a socket, a timer or a client starts the service when it is needed.
	OnDemand bool `json:"on_demand,omitempty"`
	// Task means that the service is expected to end: it runs once, or belongs to a login.
	Task bool `json:"task,omitempty"`
	// Removed means that the machine no longer has the unit.
	Removed bool `json:"removed,omitempty"`
}

// Daemon reports whether the service is meant to keep running.
func (s Service) Daemon() bool { return !s.Task && (s.Enabled || !s.OnDemand) }

// Down reports whether a daemon that was running has stopped for a reason other than being idle or removed.
func (s Service) Down() bool { return !s.Running && !s.Removed && (s.Failed || !s.OnDemand) }

// Idle reports whether the service only waits until it is needed.
func (s Service) Idle() bool {
	return s.OnDemand && !s.Running && !s.Starting && !s.Failed && !s.Removed
}

// IsSocket reports whether the unit is a socket.
func (s Service) IsSocket() bool { return strings.HasSuffix(s.Name, socketSuffix) }

// HasSystemd reports whether the machine has booted with systemd.
func (s *System) HasSystemd() bool { return s.Exists("run/systemd/system") }

func systemctl(ctx context.Context, args ...string) (string, error) {
	return process.Ask(ctx, process.Question{Argv: append([]string{"systemctl", "--no-pager"}, args...), Timeout: systemctlTime})
}

// Services returns the services and sockets that systemd has loaded, and those that are named, by each of their
// names. It returns none on a machine without systemd.
func (s *System) Services(ctx context.Context, named ...string) (map[string]Service, error) {
	if !s.HasSystemd() {
		return map[string]Service{}, nil
	}
	const properties = "Id,Names,LoadState,ActiveState,SubState,Type,Job,NRestarts,WantedBy,RequiredBy,TriggeredBy,Transient,StopWhenUnneeded," +
		"BusName,Restart,RestartPreventExitStatus,Result,ExecMainStatus,Triggers,Accept,Listen"
	out, err := systemctl(ctx, slices.Concat([]string{"show", "--all", "--property=" + properties, "--", "*.service", "*" + socketSuffix}, named)...)
	return parseServices(out), err
}

// Invocation returns the ID of a unit's present run, which changes with each start. It is empty if that is not known.
func (s *System) Invocation(ctx context.Context, unit string) string {
	if !s.HasSystemd() {
		return ""
	}
	out, _ := systemctl(ctx, "show", "--property=InvocationID", "--value", "--", unit) // it prints nothing after an error
	return strings.TrimSpace(out)
}

// Definition returns a hash of the files that define a unit, as they are on disk. It is empty if they cannot be read.
func (s *System) Definition(ctx context.Context, unit string) string {
	if !s.HasSystemd() {
		return ""
	}
	out, err := systemctl(ctx, "cat", "--", unit)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(out)))
}

// NeedsReload reports whether systemd has noticed that a unit's files have changed since it read them. It notices
// only files that are newer than before.
func (s *System) NeedsReload(ctx context.Context, unit string) bool {
	out, _ := systemctl(ctx, "show", "--property=NeedDaemonReload", "--value", "--", unit) // it prints nothing after an error
	return strings.TrimSpace(out) == "yes"
}

// endsByItself matches the services that look like daemons, and end when their work is done.
var endsByItself = regexp.MustCompile(`-wait-online\.service$|^user@|^cloud-init`)

// unitProperties has what systemctl show says of a unit. The addresses of a socket are joined by spaces.
type unitProperties map[string]string

// parseServices reads the output of systemctl show: lines of KEY=VALUE, and an empty line after each unit.
func parseServices(out string) map[string]Service {
	units := map[string]unitProperties{}
	for unit := range strings.SplitSeq(out, "\n\n") {
		is := unitProperties{}
		for line := range strings.Lines(unit) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			if key == "Listen" {
				value = is[key] + " " + value
			}
			is[key] = value
		}
		units[is["Id"]] = is
	}
	all := map[string]Service{}
	for name, is := range units {
		var s Service
		switch {
		case strings.HasSuffix(name, ".service"):
			s = is.service()
			s.addSockets(units)
		case strings.HasSuffix(name, socketSuffix):
			s = is.socket(units)
		default:
			continue
		}
		all[name] = s
		for alias := range strings.FieldsSeq(is["Names"]) {
			all[alias] = s
		}
	}
	return all
}

// isWantedBy reports whether a unit of a type, such as ".target", starts this one.
func (is unitProperties) isWantedBy(unitType string) bool {
	return strings.Contains(is["WantedBy"]+is["RequiredBy"], unitType)
}

// service describes a unit without regard to others.
func (is unitProperties) service() Service {
	restarts, _ := strconv.Atoi(is["NRestarts"]) // systemd before 235 does not count
	crashed := strings.HasPrefix(is["SubState"], "auto-restart")
	s := Service{
		Name: is["Id"], Restarts: restarts, Retrying: crashed, Removed: is["LoadState"] == "not-found",
		Running:  is["ActiveState"] == "reloading" || (is["ActiveState"] == "active" && is["SubState"] != "exited"),
		Failed:   is["ActiveState"] == "failed" || crashed,
		Starting: !crashed && (is["ActiveState"] == "activating" || is["ActiveState"] == "deactivating" || strings.Trim(is["Job"], "0") != ""),
		Enabled:  is.isWantedBy(".target") || is.isWantedBy(".service"),
		Task:     is["Type"] == "oneshot" || is["Transient"] == "yes" || endsByItself.MatchString(is["Id"]),
	}
	s.EndedWell = (crashed && is["Result"] == "success") || (is["ActiveState"] == "failed" && is["ExecMainStatus"] == terminatedStatus)
	permanent := s.Enabled && is["Restart"] == "always" && is["RestartPreventExitStatus"] == "" // Docker is, despite its socket; snapd is not
	s.OnDemand = (is["TriggeredBy"] != "" && !permanent) || is["StopWhenUnneeded"] == "yes" || (is["BusName"] != "" && !s.Enabled)
	return s
}

// UnitsChanged returns a time that changes when a unit starts or stops, and when one is enabled in the usual way.
func (s *System) UnitsChanged() time.Time {
	started, enabled := s.Changed("run/systemd/units"), s.Changed("etc/systemd/system/multi-user.target.wants")
	if enabled.After(started) {
		return enabled
	}
	return started
}

// startsOnUse reports whether systemd listens for a daemon that is not running, so that a request would
// start it.
func (s *System) startsOnUse(ctx context.Context, daemon string) bool {
	if !s.HasSystemd() {
		return false
	}
	out, err := systemctl(ctx, "show", "--property=ActiveState", "--value", daemon+".socket", daemon+".service")
	states := strings.Fields(out)
	return err != nil || (len(states) == 2 && states[0] == "active" && states[1] != "active")
}
