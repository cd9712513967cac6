package comeback

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/workloads"
)

// origin says how a container was started.
type origin struct {
	AutoRemove bool
	StartedAt  time.Time
	Labels     map[string]string
}

// originFormat makes both engines print an origin.
const originFormat = `{"AutoRemove": {{json .HostConfig.AutoRemove}}, "StartedAt": {{json .State.StartedAt}}, "Labels": {{json .Config.Labels}}}`

// ofManager matches the labels of programs that start their containers themselves.
var ofManager = regexp.MustCompile(`^(io\.kubernetes\.|com\.docker\.swarm\.|com\.hashicorp\.nomad\.|com\.amazonaws\.ecs\.|` +
	`com\.gitlab\.gitlab-runner\.|com\.github\.containers\.toolbox$|devcontainer\.|io\.hass\.)`)

// unstartedContainers returns the running containers that neither their engine nor anything else starts after a reboot.
func unstartedContainers(ctx context.Context, all *units) (found Obstacles) {
	now, err := new(workloads.Record).Look(ctx, all.sys)
	if err != nil || now.EngineErr != nil {
		return Obstacles{{Unknown, "the container engine does not say which containers run", "see what docker ps or podman ps reports"}}
	}
	commands := all.commandsAtBoot()
	for _, name := range slices.Sorted(maps.Keys(now.All)) {
		w := now.All[name]
		if w.Engine == "" || !w.Running || w.Enabled {
			continue
		}
		var o origin
		out, err := process.Ask(ctx, process.Question{
			Argv: []string{all.sys.EngineProgram(w.Engine), "inspect", "--type", "container", "--format", originFormat, w.Container()}, Timeout: answerTime,
		})
		known := err == nil && json.Unmarshal([]byte(out), &o) == nil
		startedByBoot := w.Task && all.isDuringBoot(o.StartedAt) // by a script, because the engine starts no container without a policy
		if known && (o.AutoRemove || startedByBoot || o.isManaged() || o.isStartedBy(commands, w)) {
			continue
		}
		found = append(found, Obstacle{Services, name + notStarted, containerRemedy(w)})
	}
	return found
}

func (o origin) isManaged() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(o.Labels)), ofManager.MatchString)
}

// isStartedBy reports whether one of some commands has the container's engine start it, by its name or with Compose.
func (o origin) isStartedBy(commands []string, w workloads.Workload) bool {
	return slices.ContainsFunc(commands, func(command string) bool {
		words := strings.FieldsFunc(command, func(r rune) bool { return strings.ContainsRune(` ="';`, r) })
		byCompose := o.Labels["com.docker.compose.project"] != "" && strings.Contains(command, "compose")
		return strings.Contains(command, w.Engine) && (byCompose || slices.Contains(words, w.Container()))
	})
}

// commandsAtBoot returns the commands of the active services that start again after a reboot.
func (all *units) commandsAtBoot() (commands []string) {
	for name := range all.startedAgain() {
		if u := all.byName[name]; u["ActiveState"] == "active" && u["ExecStart"] != "" {
			commands = append(commands, u["ExecStart"])
		}
	}
	return commands
}

// isDuringBoot reports whether a time is before the end of the machine's boot.
func (all *units) isDuringBoot(at time.Time) bool {
	fact, _ := all.sys.Fact("proc/uptime")
	seconds, _, _ := strings.Cut(fact, " ")
	up, err := time.ParseDuration(seconds + "s")
	return err == nil && all.booted > 0 && time.Since(at) >= up-all.booted
}

func containerRemedy(w workloads.Workload) string {
	switch {
	case w.Task && w.Engine == "docker":
		return "stop it, or run: docker update --restart unless-stopped " + w.Container()
	case w.Engine == "docker":
		return "stop it, or run: systemctl enable docker.service"
	}
	return "stop it, or give it the restart policy unless-stopped, or enable its unit"
}
