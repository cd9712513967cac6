//go:build linux

package network

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// Each new firewall lets open connections pass, so polls would not notice it.
func TestFirewallThatCutsAMachineOff(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "nft")
	m := newSiteMesh(t)
	m.site("shop", netlab.Link{}, 2)
	payload := m.fresh("1.0.0", 1<<10)
	m.install("1.0.0", "all")
	m.Eventually("both machines have joined the swarm", func() bool { return m.has(payload, "shop1", "shop2") })

	for i, c := range []struct{ rules, cause string }{
		{"meta l4proto udp drop; tcp flags syn reject with tcp reset", "its own firewall now drops packets"},
		{"ip protocol icmp drop; tcp flags syn reject with tcp reset", "its gateway no longer answers"},
		{"tcp dport 7000 tcp flags syn reject with tcp reset", "a neighbour does reach one"},
	} {
		name := fmt.Sprint("firewall", i)
		require.NoError(t, os.Mkdir(m.Path(name), 0o755))
		table := fmt.Sprintf("table inet new { chain rules { type filter hook output priority 0; %s; }; }", c.rules)
		for step, command := range map[string]string{"install": table, "rollback": "delete table inet new"} {
			require.NoError(t, os.WriteFile(m.Path(name, step), fmt.Appendf(nil, "#!/bin/sh\nnft '%s'\n", command), 0o755))
		}
		m.Run("publish", m.Path(name), "--name", name, "--version", "1", "--type", "exec", "--check", "contact", "--check-within", "5s")
		got := m.CommandOf(m.Finish("rollout", "create", name+"@1", "--to", "agent:shop1"), "shop1")
		require.EqualValues(t, api.StateRolledBack, got.State)
		require.Contains(t, got.Failure.Message, c.cause)
	}
}
