package system

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Container is a container of Docker or Podman.
type Container struct {
	Name string
	// Engine is "docker" or "podman".
	Engine string
	// Restarts counts how often the engine has restarted the container after it ended.
	Restarts int
	// Status is the engine's word, such as "running", "restarting", "created" or "exited". ExitCode is that of the last run.
	Status   string
	ExitCode int
	// HasError means that the engine could not start the container.
	HasError bool
	// Permanent means that the engine is to keep the container running, whatever its exit code.
	Permanent bool
	// Artifact is the name under which the container's Compose project is published, if it is.
	Artifact string
	// Unit is the service that has created the container, as with Quadlet. podman-compose names one that need not exist.
	Unit string
}

// containerFormat is understood by both engines. The restart policy has a prefix, because it can be empty.
const containerFormat = "{{.Id}} {{.RestartCount}} {{.Name}} {{.State.Status}} {{.State.ExitCode}} restart={{.HostConfig.RestartPolicy.Name}} {{len .State.Error}}" +
	` {{with .Config.Labels}}{{with index . "redflag.artifact"}}{{.}}{{end}} {{with index . "PODMAN_SYSTEMD_UNIT"}}unit={{.}}{{end}}{{end}}`

// listTries is how often an engine is asked. It fails to describe its containers if one is removed meanwhile.
const listTries = 3

// parseContainers adds the containers in lines of containerFormat to all.
func parseContainers(all map[string]Container, engine, out string) {
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 7 {
			continue
		}
		c := Container{Name: clip(strings.TrimPrefix(f[2], "/")), Engine: engine, Status: f[3]}
		c.Restarts, _ = strconv.Atoi(f[1]) // a number that is missing is 0
		c.ExitCode, _ = strconv.Atoi(f[4])
		c.Permanent = f[5] == "restart=always" || f[5] == "restart=unless-stopped"
		errorLength, _ := strconv.Atoi(f[6])
		c.HasError = errorLength > 0
		for _, label := range f[7:] {
			if unit, ok := strings.CutPrefix(label, "unit="); ok {
				c.Unit = clip(unit)
			} else {
				c.Artifact = clip(label)
			}
		}
		all[f[0]] = c
	}
}

// EngineProgram returns the program of a container engine, or "". It prefers the one that bundles run.
func (s *System) EngineProgram(engine string) string {
	if used, err := exec.LookPath(engine); err == nil {
		return used
	}
	return s.Program(engine)
}

// Containers returns the containers of the machine, by ID. An engine that does not answer is skipped as in
// Images, unless it is one of the expected ones. It is also an error if an engine lists containers, and does not describe them.
func (s *System) Containers(ctx context.Context, expected ...string) (map[string]Container, error) {
	all := map[string]Container{}
	programs, _ := s.engines(ctx)
	for _, program := range programs {
		engine := filepath.Base(program)
		out, listed, err := describeContainers(ctx, s.EngineProgram(engine))
		if err != nil && (listed || slices.Contains(expected, engine)) {
			return nil, err
		}
		parseContainers(all, engine, out)
	}
	return all, nil
}

// describeContainers returns lines of containerFormat. listed says whether the engine has at least listed its containers.
func describeContainers(ctx context.Context, program string) (out string, listed bool, err error) {
	for range listTries {
		var ids string
		ids, err = askEngine(ctx, program, "ps", "--all", "--quiet", "--no-trunc")
		if err != nil || strings.TrimSpace(ids) == "" {
			return "", false, err
		}
		inspect := []string{program, "inspect", "--type", "container", "--format", containerFormat}
		if out, err = askEngine(ctx, append(inspect, strings.Fields(ids)...)...); err == nil {
			break
		}
	}
	return out, true, err
}

// InContainer reports whether the machine says that it is a container itself.
func (s *System) InContainer() bool {
	return slices.ContainsFunc([]string{"run/systemd/container", "run/.containerenv", ".dockerenv"}, s.Exists)
}
