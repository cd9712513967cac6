package trust

import (
	"errors"
	"fmt"
	"slices"

	"redflag/api"
)

// ErrWrongMachine means that the operator signed a target for other machines.
var ErrWrongMachine = errors.New("signed for other machines")

// Machine describes a machine, for comparison with the constraints of a target.
type Machine struct {
	OS, Arch string
	// SystemArch is a second architecture whose programs run here: that of a 32-bit system with a 64-bit agent.
	SystemArch string
	Labels     map[string]string
	Installed  string // version of the artifact; empty for none
}

// HardwareLabel is the label that holds the hardware model of an agent.
const HardwareLabel = "hardware"

// AppliesTo returns an ErrWrongMachine error if the target's signed constraints
// exclude the machine.
func (t *Target) AppliesTo(m Machine) error {
	f := t.Custom.For
	if f == nil {
		return nil
	}
	if m.SystemArch != "" && slices.Contains(f.Arch, m.SystemArch) {
		m.Arch = m.SystemArch
	}
	for _, c := range []struct {
		what string
		have string
		want []string
	}{
		{"operating system", m.OS, f.OS},
		{"architecture", m.Arch, f.Arch},
		{"hardware", m.Labels[HardwareLabel], f.Hardware},
	} {
		if len(c.want) > 0 && !slices.Contains(c.want, c.have) {
			return fmt.Errorf("target %s: %w: its %s is one of %q, this machine's is %q", t.Path, ErrWrongMachine, c.what, c.want, c.have)
		}
	}
	for k, v := range f.Labels {
		if have, ok := m.Labels[k]; !ok || have != v {
			return fmt.Errorf("target %s: %w: it is for label %s=%s", t.Path, ErrWrongMachine, k, v)
		}
	}
	if f.MinInstalled == "" || m.Installed == "" {
		return nil
	}
	order, err := CompareVersions(m.Installed, f.MinInstalled)
	if err != nil {
		return err
	}
	if order < 0 {
		return fmt.Errorf("target %s: %w: it can only replace version %s or later, and %s is installed", t.Path, ErrWrongMachine, f.MinInstalled, m.Installed)
	}
	return nil
}

// checkFor returns what is wrong with the constraints of a target, or "".
func checkFor(f *api.TargetFor) string {
	if f == nil {
		return ""
	}
	for _, list := range [][]string{f.OS, f.Arch, f.Hardware} {
		if len(list) > 32 || slices.ContainsFunc(list, func(s string) bool { return !api.ValidID(s) }) {
			return "its constraints contain an invalid name"
		}
	}
	if err := api.CheckLabels(f.Labels); err != nil {
		return err.Error()
	}
	if f.MinInstalled != "" && CheckVersion(f.MinInstalled) != nil {
		return "the minimum installed version is not a valid version"
	}
	return ""
}
