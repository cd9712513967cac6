package identity

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/trust/pki"
)

// A stolen node renews an expired certificate with a CA of its own. The agent notices that it could
// not reach the others any more, and gets its certificate from one of them.
func TestRenewalNeedsASecondOpinion(t *testing.T) {
	t.Parallel()
	honest, err := pki.NewAuthority("c1", time.Now().Add(-2*time.Hour))
	require.NoError(t, err)
	thief, err := pki.NewAuthority("c1", time.Now().Add(-2*time.Hour))
	require.NoError(t, err)
	var known []api.NodeAddr
	for i, ca := range []*pki.Authority{thief, honest, honest} {
		id := []string{"n1", "n2", "n3"}[i]
		_, creds := member(t, honest, pki.Identity{ClusterID: "c1", Role: pki.RoleNode, ID: id, Region: "eu"}, time.Now())
		addr := serveAs(t, creds, func(w http.ResponseWriter, r *http.Request) {
			var req api.RenewRequest
			if json.NewDecoder(r.Body).Decode(&req) != nil || len(req.CSR) == 0 {
				return
			}
			cert, err := ca.Sign(req.CSR, pki.Identity{ClusterID: "c1", Role: pki.RoleAgent, ID: "a1", Region: "eu"}, time.Hour, time.Now())
			if err == nil {
				_ = json.NewEncoder(w).Encode(api.RenewResponse{Certificate: cert, Authorities: ca.CertificatePEM()})
			}
		})
		known = append(known, api.NodeAddr{ID: id, Region: []string{"eu", "us", "us"}[i], Addr: addr}) // the stolen node is the nearest
	}

	dir, creds := member(t, honest, pki.Identity{ClusterID: "c1", Role: pki.RoleAgent, ID: "a1", Region: "eu"}, time.Now().Add(-2*time.Hour))
	require.True(t, creds.ValidUntil().Before(time.Now()))
	clock, err := OpenClock(filepath.Join(dir, "clock.json"))
	require.NoError(t, err)
	m, err := OpenMembership(dir, creds, "", clock, hclog.NewNullLogger())
	require.NoError(t, err)
	list := nodes.NewList("eu", nil, known)
	require.Equal(t, "n1", list.Ranked()[0].ID)
	require.NoError(t, m.RenewCertificate(t.Context(), list))
	require.True(t, creds.ValidUntil().After(time.Now()))
	require.Equal(t, honest.CertificatePEM(), creds.Authorities())
	require.Equal(t, "n1", m.Incidents()[0].Node)
}
