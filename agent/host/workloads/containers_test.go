package workloads

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
)

func TestWhatStartsAContainer(t *testing.T) {
	podman := system.Container{Engine: "podman", Permanent: true}
	docker := system.Container{Engine: "docker", Permanent: true}
	ofUnit := system.Container{Engine: "podman", Permanent: true, Unit: "web.service"}
	for name, c := range map[string]struct {
		container        system.Container
		unit             system.Service
		enabled, byAgent bool
	}{
		"Podman":                      {container: podman, enabled: true, byAgent: true},
		"Podman without a policy":     {container: system.Container{Engine: "podman"}},
		"podman-compose has no unit":  {container: ofUnit, enabled: true, byAgent: true},
		"Quadlet":                     {container: ofUnit, unit: system.Service{Name: "web.service", Running: true, Enabled: true}, enabled: true},
		"Quadlet, started by hand":    {container: ofUnit, unit: system.Service{Name: "web.service", Running: true}},
		"Docker":                      {container: docker, unit: system.Service{Name: dockerUnit, Enabled: true}, enabled: true},
		"Docker with only its socket": {container: docker, unit: system.Service{Name: dockerUnit, Enabled: true, BySocket: true}},
		"Docker, started by hand":     {container: docker, unit: system.Service{Name: dockerUnit, Running: true}},
	} {
		now := Snapshot{All: map[string]Workload{c.unit.Name: {Service: c.unit}}}
		c.container.Name, c.container.Status = "web", "running"
		w := ofContainer("id", c.container)
		now.findStarter(&w, c.container.Unit)
		now.All[w.Name] = w
		require.Equal(t, c.enabled, w.Enabled, name)
		require.Equal(t, c.byAgent, len(now.LeftToAgent()) == 1, name)
	}
}
