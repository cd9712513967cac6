package packages

import (
	"errors"
	"strings"

	"redflag/api"
)

// Enable makes the machine's package managers fetch packages through the agent at socket, and
// returns their names. The package managers start the given binary. Enable is idempotent.
func (m *Machine) Enable(binary, socket string) (names []string, err error) {
	var unable error
	for _, manager := range m.managers {
		if !manager.Present() {
			continue
		}
		err := manager.Enable(binary, socket)
		if api.CodeOf(err) == api.CodeInvalid {
			unable = errors.Join(unable, err)
			continue
		}
		if err != nil {
			return names, err
		}
		names = append(names, manager.Name())
	}
	if len(names) == 0 && unable != nil {
		return nil, unable
	}
	if len(names) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "this machine has none of the package managers %s", strings.Join(m.Names(), ", ")).
			WithHint("other package managers fetch packages by themselves")
	}
	return names, nil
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
