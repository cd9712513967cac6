//go:build linux

package patching

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// largeSize is the size of the package "large" from its second version on.
const largeSize = 3_000_000

func TestPatchSetWaitsForTheAllowance(t *testing.T) {
	t.Parallel()
	for name, machine := range managers {
		t.Run(name, func(t *testing.T) {
			if name != "apt" {
				tier.Release(t, "repeats another with "+name)
			}
			t.Parallel()
			m := machine(t, "")
			m.Run("settings", "set", "site.monthly_limit=3MB", "--agent", m.Agent)
			m.publish("1.0", "large")
			m.Must(m.refresh + " && " + m.install + " large && redflag agent packages enable")
			m.publish("2.0", "large")
			m.Must(m.refresh)
			m.Scan()
			set := newSet()
			m.Approve(set, "--to", "agent:"+m.Agent)
			m.WantState("succeeded", m.FinishOnceAffordable(m.Agent, func() {
				if name == "zypper" { // its plugins cannot stop it
					return
				}
				out, err := m.Sh(m.install + map[string]string{"apt": " large", "dnf": " large-2.0"}[name])
				require.Error(t, err)
				require.Contains(t, out, "site.monthly_limit is raised")
			}, "rollout", "create", "patches", "--version", set))
			require.Contains(t, m.Must(m.installed), "large-2.0")
			require.Equal(t, []string{"redflag"}, m.requests("large", "2.0"))
		})
	}
}
