package node

import (
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/identity"
	"redflag/node/replica"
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
	require.Equal(t, api.CodeDenied, api.CodeOf(other.Do(t.Context(), http.MethodPut, "/v1/mesh/backup/daily", nil, nil)))
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(n1.stranger().Do(t.Context(), http.MethodGet, "/v1/mesh/snapshot", nil, nil)))
}

// rotateSealingKey returns when the node has replaced its key file.
func (r *running) rotateSealingKey() {
	require.NoError(r.t, r.operator.Do(r.t.Context(), http.MethodPost, "/v1/sealing-key/rotate", nil, nil))
	cluster, _ := r.node.replica.State().Cluster()
	require.True(r.t, eventually(func() bool {
		key, _ := os.ReadFile(r.node.cfg.path("identity", "sealing.key"))
		return identity.SealingKeyID(key) == cluster.SealingKey
	}))
}

func TestBackupFailsIfTheSealingKeyIsRotatedMeanwhile(t *testing.T) {
	t.Parallel()
	r := start(t)
	rotate := sync.OnceFunc(r.rotateSealingKey)
	backup := snapshots.Backup{File: filepath.Join(t.TempDir(), "backup"), Passphrase: "a passphrase"}
	backup.Progress = func(string, int64, int64) { rotate() }

	_, err := backup.Write(t.Context(), r.node.cfg.DataDir, false)
	require.ErrorContains(t, err, "rotated during the backup")
	require.NoFileExists(t, backup.File)

	_, err = backup.Write(t.Context(), r.node.cfg.DataDir, false)
	require.NoError(t, err)
}

func TestNodeWithoutTheSealingKeyRefusesABackup(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.rotateSealingKey()
	r.stop()
	// As after a rotation that the node has missed.
	require.NoError(t, os.WriteFile(r.node.cfg.path("identity", "sealing.key"), pki.GenerateSealingKey(), 0o600))
	r = run(t, r.node.cfg)
	require.True(t, eventually(func() bool {
		cluster, _ := r.node.replica.State().Cluster()
		return cluster.SealingKey != ""
	}))

	backup := snapshots.Backup{File: filepath.Join(t.TempDir(), "backup"), Passphrase: "a passphrase", Progress: func(string, int64, int64) {}}
	_, err := backup.Write(t.Context(), r.node.cfg.DataDir, false)
	require.ErrorContains(t, err, "does not have the cluster's current sealing key")
}

func TestHealthFollowsTheDailyBackup(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	report := func(daily replica.DailyBackup) {
		_, err := snapshots.ReportDaily(t.Context(), r.node.cfg.DataDir, daily)
		require.NoError(t, err)
	}
	report(replica.DailyBackup{})
	r.says("backup", api.StatusOK, "none yet")
	clock.by.Store(int64(49 * time.Hour))
	r.says("backup", api.StatusWarn, "never been made")
	clock.by.Store(0)
	report(replica.DailyBackup{Error: "no room"})
	report(replica.DailyBackup{})
	r.says("backup", api.StatusWarn, "no room")
	require.NoError(t, snapshots.RecordBackup(t.Context(), r.node.cfg.DataDir))
	report(replica.DailyBackup{File: "a.backup"})
	r.says("backup", api.StatusOK, "only local")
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
