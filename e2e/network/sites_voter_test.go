//go:build linux

package network

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
)

func TestDataCapAndVoterExcludeEachOther(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.Run("settings", "set", "site.monthly_limit=1GB", "--label", "site=ship")
	ship := harness.Must(m.internet.Router(netlab.Link{}))
	require.NoError(t, ship.Gateway().Command(t.Context(), "nft", "flush ruleset").Run())
	require.NoError(t, m.Operator.Command(t.Context(), "ip", "route", "add", "default", "via", ship.Gateway().IP).Run())
	m.sites["ship"] = ship
	m.join("ship", "ship1", m.Run("token", "create", "--label", "site=ship"))
	m.awaitPolls()

	host := harness.Must(ship.Host(netlab.Link{}))
	flags := []string{"--mesh-listen", host.IP + ":7000", "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node")}
	join := append([]string{"node", "--id", "aboard", "--region", "sea", "--data-dir", m.Path("aboard")}, flags...)
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Patience)
	defer cancel()
	out, err := host.Command(ctx, m.Bin, join...).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "start the node with --non-voter")

	m.Host = host
	node := m.Node("aboard", "sea", append(flags, "--non-voter")...)
	m.Host = harness.Must(ship.Host(netlab.Link{}))
	beside := m.Start("ship2", "agent", "--id", "ship2", "--region", "sea", "--data-dir", m.Path("ship2"), "--node", node.Runtime.Mesh,
		"--token", m.Run("token", "create", "--label", "site=ship"))
	m.Eventually("the node is in the site", func() bool { return slices.Contains(m.usage("ship").Nodes, "aboard") })
	beside.Stop()
	node.Stop()
	m.Host = host
	m.Node("aboard", "sea", flags...)
	m.Eventually("the node says why it does not vote", func() bool {
		out, _, _ := m.Try("health")
		return strings.Contains(out, "stays a non-voter")
	})
	require.Equal(t, 1, m.Voters(m.First))

	m.Run("settings", "unset", "site.monthly_limit", "--label", "site=ship")
	m.Eventually("the node votes", func() bool { return m.Voters(m.First) == 2 })
	for _, layer := range [][]string{{"--label", "site=ship"}, {"--region", "sea"}, nil} {
		_, refusal, err := m.Try(append([]string{"settings", "set", "site.monthly_limit=1GB"}, layer...)...)
		require.Error(t, err)
		require.Contains(t, refusal, "otherwise start the node with --non-voter")
	}
}
