package agent

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/identity"
	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/trust/pki"
)

// One stolen node cannot cut an agent off from the others, neither with a list of revoked
// members nor with a CA of its own.
func TestStolenNodeCannotCutAgentsOff(t *testing.T) {
	t.Parallel()
	own, err := pki.NewAuthority("test-cluster", time.Now())
	require.NoError(t, err)
	for name, lie := range map[string]func(*cluster, api.PollRequest) *api.TrustNews{
		"revocations": func(c *cluster, _ api.PollRequest) *api.TrustNews {
			return &api.TrustNews{RevokedVersion: 9, Revoked: []string{c.nodes[1].creds.KeyID(), c.nodes[2].creds.KeyID()}}
		},
		"CA": func(c *cluster, req api.PollRequest) *api.TrustNews {
			if len(req.Trust.CSR) == 0 { // it comes once the agent believes that the CA has changed
				return &api.TrustNews{AuthoritiesVersion: 9, Authorities: slices.Concat(own.CertificatePEM(), c.authority.CertificatePEM())}
			}
			cert, err := own.Sign(req.Trust.CSR, pki.Identity{ClusterID: "test-cluster", Role: pki.RoleAgent, ID: "a1", Region: "eu"}, time.Hour, time.Now())
			require.NoError(c.t, err)
			return &api.TrustNews{AuthoritiesVersion: 10, Authorities: own.CertificatePEM(), Certificate: cert}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			thief := c.node("n1", "eu") // the agent's own region: it polls this node first
			c.node("n2", "us")
			c.node("n3", "ap")
			thief.lies = func(req api.PollRequest, resp *api.PollResponse) { resp.Trust = lie(c, req) }
			start(t, c.config())
			refused := func() (found bool) {
				c.set(func() {
					found = slices.ContainsFunc(c.polls, func(p api.PollRequest) bool {
						return slices.ContainsFunc(p.Incidents, func(i api.Incident) bool { return i.Class == "trust" })
					})
				})
				return found
			}
			require.Eventually(t, refused, testwait.Patience, 20*time.Millisecond, "the agent does not report the lie")
			thief.stop()
			require.Eventually(t, func() (polled bool) {
				c.set(func() { polled = c.nodes[1].polled+c.nodes[2].polled > 0 })
				return polled
			}, testwait.Patience, 20*time.Millisecond, "the agent is cut off")
		})
	}
}

// With two nodes the agent cannot know which one lies. If the one that it believed is gone,
// it returns to what it trusted before.
func TestAgentGoesBackToFormerTrust(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	honest := c.node("n2", "eu")
	dataDir, log := t.TempDir(), hclog.NewNullLogger()
	require.NoError(t, os.Mkdir(filepath.Join(dataDir, "identity"), 0o700))
	creds := c.member(pki.RoleAgent, "a1", "eu")
	open := func() *identity.Membership {
		clk, err := identity.OpenClock(filepath.Join(dataDir, "clock.json"))
		require.NoError(t, err)
		m, err := identity.OpenMembership(dataDir, creds, "", clk, log)
		require.NoError(t, err)
		return m
	}
	lie := &api.TrustNews{RevokedVersion: 9, Revoked: []string{honest.creds.KeyID()}}
	_, err := open().Update(t.Context(), lie, "n1", c.addrs())
	require.NoError(t, err)

	m := open() // also after a restart
	back, err := m.GoBack(t.Context(), c.addrs(), true)
	require.NoError(t, err)
	require.False(t, back, "while n1 answers, one node is not enough against it")
	back, err = m.GoBack(t.Context(), c.addrs(), false)
	require.NoError(t, err)
	require.True(t, back)
	require.Len(t, m.Incidents(), 1)
	seen, err := m.TrustSeen()
	require.NoError(t, err)
	require.Zero(t, seen.Revoked)
	back, err = m.GoBack(t.Context(), c.addrs(), false)
	require.NoError(t, err)
	require.False(t, back, "there is nothing left to undo")
}
