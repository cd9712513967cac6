package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/snapshots"
	"redflag/trust/pki"
)

func TestOnlyTheHostOfANodeBacksItUp(t *testing.T) {
	t.Parallel()
	n1 := start(t)
	n2 := n1.join("n2", func(c *Config) { c.NonVoter = true })
	other := n1.meshClient(n2.node.identity.Credentials().NodeClientTLS(pki.ALPNHTTP))
	require.Equal(t, api.CodeDenied, api.CodeOf(other.Do(t.Context(), http.MethodGet, "/v1/mesh/snapshot", nil, nil)))
	require.Equal(t, api.CodeDenied, api.CodeOf(other.Do(t.Context(), http.MethodPost, "/v1/mesh/backup", nil, nil)))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(n1.stranger().Do(t.Context(), http.MethodGet, "/v1/mesh/snapshot", nil, nil)))
}

func TestHealthWarnsOfAnOldBackup(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	r.says("backup", api.StatusOK, "has not been used")
	require.NoError(t, snapshots.RecordBackup(t.Context(), r.node.cfg.DataDir))
	r.says("backup", api.StatusOK, "the last backup was made on n1")
	clock.by.Store(int64(49 * time.Hour))
	r.says("backup", api.StatusWarn, "longer ago than health.backup.max_age")
}
