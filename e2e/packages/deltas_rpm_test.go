//go:build linux

package packages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestRPMAsDelta upgrades a package with a patch set, and then by hand.
func TestRPMAsDelta(t *testing.T) {
	t.Parallel()
	const zypper = "zypper --non-interactive --gpg-auto-import-keys "
	for name, tc := range map[string]struct{ system, prepare, program, refresh, payload string }{
		"dnf":    {"", harness.WithDnf, "dnf -qy ", "makecache", tier.Size("", "w3.zstdio", "w19.zstdio")},
		"zypper": {"", harness.WithZypper, zypper, "refresh", "w5.xzdio"},
		"dnf 5":  {"testing", harness.WithDnf, "dnf -qy ", "makecache", "w2.xzdio"}, // its zstd is not that of this machine
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "zypper" {
				tier.Release(t, "repeats another with zypper")
			}
			harness.NeedPrivateRoots(t)
			tier.Programs(t, "xz", "zstd", "zypper")
			system := "/"
			if tc.system != "" {
				system = harness.NewerSystem(t, tc.system)
			}
			m, s := harness.NewMesh(t), harness.NewRPMSource(t)
			m.Found()
			m.Run("settings", "set", "agent.deltas=always")
			r := harness.NewPrivateSystem(m, nil, system, "a1", "--swarm-listen", "127.0.0.1:0")
			s.Payload = tc.payload
			s.Use(r)
			r.Allow(s.Host)
			release := func(version string) {
				s.BuildFile("shop", version, harness.Edition(t, version, 300_000))
				s.Index()
				r.Must(tc.program + tc.refresh)
			}
			rebuilt := func() int { return strings.Count(r.Read("/var/log/agent.log"), "content rebuilt from a delta") }
			r.Must(tc.prepare)
			release("1")
			r.Must(tc.program + "install shop && redflag agent packages enable")

			release("2")
			m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
			m.Eventually("the node knows the installed packages", func() bool { return strings.Contains(m.Run("packages"), "shop") })
			require.Contains(t, r.Approve("2026-12"), "has deltas for 1 of 1 package")
			require.Equal(t, "done", m.Finish("rollout", "create", "2026-12", "--to", "all").State)
			require.Equal(t, 1, rebuilt())

			release("3")
			r.Must(tc.program + "update shop")
			require.Equal(t, 2, rebuilt())
			require.Equal(t, "shop-3-1.noarch", r.Must("rpm --query shop && rpm --verify shop"))
		})
	}
}
