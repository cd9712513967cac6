package node

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/payloads"
	"redflag/p2p/infodict"
	"redflag/trust"
)

// No node has a published payload, until an operator uploads it again.
func TestHealthSeesAMissingPayload(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	r := startWith(t, func(c *Config) { c.Clock = clock.now })
	payload := bytes.Repeat([]byte("payload "), 10_000)
	sum := sha256.Sum256(payload)
	torrent, err := infodict.Make(bytes.NewReader(payload), int64(len(payload)))
	require.NoError(t, err)
	target := trust.Target{Length: torrent.Length, SHA256: hex.EncodeToString(sum[:])}
	target.Custom.InfoHash, target.Custom.PieceLength = torrent.InfoHash, torrent.PieceLength
	meta := state.Metadata{Version: 1, Bytes: []byte("{}")}
	r.publishes(api.Artifact{
		Name: "app", Version: "1", Length: target.Length, SHA256: target.SHA256,
		InfoHash: torrent.InfoHash, PieceLength: torrent.PieceLength, OriginNode: "gone",
	}, meta)
	require.True(t, eventually(func() bool { return r.node.payloads.Incomplete() == 1 }))
	r.becomes("swarm", api.StatusOK)
	clock.by.Store(int64(2 * payloads.FetchPatience))
	r.says("swarm", api.StatusWarn, "1 payloads are not complete")

	file := filepath.Join(t.TempDir(), "payload")
	require.NoError(t, os.WriteFile(file, payload, 0o600))
	require.NoError(t, r.node.payloads.Swarm.Remove(torrent.InfoHash)) // the node is fetching it
	require.NoError(t, r.node.payloads.Swarm.Import(torrent, file))
	r.says("swarm", api.StatusOK, "seeding 1 payloads")
}

// The queue check warns about a failing rollout until it is aborted.
func TestHealthSeesAFailingRollout(t *testing.T) {
	t.Parallel()
	r := start(t)
	m, other := r.member("a1"), r.member("a2")
	r.order("r1", api.Plan{}, m.id, other.id)
	r.becomes("queue", api.StatusOK)
	m.awaitCommand()
	require.Nil(t, m.sends(api.Report{
		ID: "x", CommandID: api.CommandID("r1", m.id), State: api.StateRolledBack, At: time.Now(),
		Failure: &api.Failure{Class: api.ErrorHealth, Message: "exit 3"},
	}))
	r.says("queue", api.StatusWarn, "rollout r1 fails: 1 of 1")
	r.do("/v1/rollouts/r1/cancel", nil, nil)
	r.becomes("queue", api.StatusOK)
}

// A log line that is too long is lost. The check warns about it for an hour.
func TestHealthSeesLostLines(t *testing.T) {
	t.Parallel()
	clock := &skewedClock{}
	out := telemetry.NewOutput(io.Discard)
	r := startWith(t, func(c *Config) {
		c.Clock, c.LogOutput = clock.now, out
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: out, JSONFormat: true})
	})
	r.becomes("logs", api.StatusOK)
	r.node.log.Info(strings.Repeat("x", api.MaxLogLine))
	r.says("logs", api.StatusWarn, "1 lines of this node were lost")
	clock.by.Store(int64(time.Hour + time.Minute))
	r.becomes("logs", api.StatusOK)
}
