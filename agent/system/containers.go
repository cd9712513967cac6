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
}

// Containers returns the containers of the machine, by ID. An engine that does not answer is skipped as in
// Images, unless it is one of the expected ones. It is also an error if an engine stops answering half-way,
// for example because a container was removed meanwhile.
func (s *System) Containers(ctx context.Context, expected ...string) (map[string]Container, error) {
	all := map[string]Container{}
	programs, _ := s.engines(ctx)
	for _, program := range programs {
		engine := filepath.Base(program)
		if used, err := exec.LookPath(engine); err == nil { // the one that bundles run
			program = used
		}
		ids, err := askEngine(ctx, program, "ps", "--all", "--quiet", "--no-trunc")
		if err != nil && slices.Contains(expected, engine) {
			return nil, err
		}
		if err != nil || strings.TrimSpace(ids) == "" {
			continue
		}
		inspect := []string{program, "inspect", "--type", "container", "--format", "{{.Id}} {{.RestartCount}} {{.Name}}"}
		out, err := askEngine(ctx, append(inspect, strings.Fields(ids)...)...)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); len(f) == 3 {
				restarts, _ := strconv.Atoi(f[1]) // a count that is missing is 0
				all[f[0]] = Container{Name: clip(strings.TrimPrefix(f[2], "/")), Engine: engine, Restarts: restarts}
			}
		}
	}
	return all, nil
}

// InContainer reports whether the machine says that it is a container itself.
func (s *System) InContainer() bool {
	return slices.ContainsFunc([]string{"run/systemd/container", "run/.containerenv", ".dockerenv"}, s.Exists)
}
