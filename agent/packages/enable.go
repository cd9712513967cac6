package packages

import (
	"context"
	"strings"

	"redflag/api"
)

// Enabled is a package manager that is set up to fetch packages through the agent.
type Enabled struct {
	Name string
	// Bypass says why it fetches them by itself nevertheless, or is "". Patch sets use the agent in any case.
	Bypass string
}

// bypassing is a package manager that does not use its plugin on every machine.
type bypassing interface {
	// Bypass returns Enabled.Bypass.
	Bypass(ctx context.Context) string
}

// Enable makes the machine's package managers fetch packages through the agent at socket. The package managers start
// the given binary. Enable is idempotent.
func (m *Machine) Enable(ctx context.Context, binary, socket string) (all []Enabled, err error) {
	for _, manager := range m.managers {
		if !manager.Present() {
			continue
		}
		if err := manager.Enable(binary, socket); err != nil {
			return all, err
		}
		e := Enabled{Name: manager.Name()}
		if b, ok := manager.Fetcher.(bypassing); ok {
			e.Bypass = b.Bypass(ctx)
		}
		all = append(all, e)
	}
	if len(all) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "this machine has none of the package managers %s", strings.Join(m.Names(), ", ")).
			WithHint("other package managers fetch packages by themselves")
	}
	return all, nil
}

// Disable undoes Enable, and returns the names of the package managers that were enabled.
func (m *Machine) Disable() (names []string, err error) {
	for _, manager := range m.managers {
		was, err := manager.Disable()
		if err != nil {
			return names, err
		}
		if was {
			names = append(names, manager.Name())
		}
	}
	return names, nil
}
