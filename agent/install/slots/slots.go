// Package slots drives RAUC and SWUpdate, which update devices with two system partitions.
//
// It owns the command lines of these programs and the parsing of their output. It must never
// write to a partition itself, and never restart the device.
package slots

import (
	"os/exec"
	"strings"

	"redflag/api"
)

// Origin is a device's boot state before an install, with everything that a rollback needs. It is stored in the
// journal.
type Origin struct {
	Slot string `json:"slot"`
	// Env is the environment of the bootloader, for SWUpdate. Changed names the variables that an
	// install has changed; it is empty until the install has succeeded.
	Env     map[string]string `json:"env,omitempty"`
	Changed []string          `json:"changed,omitempty"`
}

// requirePrograms returns an error unless the device has all the given programs.
func requirePrograms(programs ...string) error {
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			return api.Failf(api.ErrorUnsupported, "this machine does not have the program %s; add it to the system image", name)
		}
	}
	return nil
}

// parseVariables parses lines of the form NAME=VALUE. It skips other lines, such as the rest of a
// multi-line boot script.
func parseVariables(text string) map[string]string {
	all := map[string]string{}
	for line := range strings.SplitSeq(text, "\n") {
		if name, value, ok := strings.Cut(line, "="); ok && name != "" && !strings.ContainsAny(name, " \t") {
			all[name] = value
		}
	}
	return all
}
