package node

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/payloads"
	"redflag/p2p/infodict"
)

// publish publishes a version of app at this node, without signatures. It returns the payload.
func (r *running) publish(version string, size int) (api.Artifact, []byte) {
	r.t.Helper()
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%32s", version)))).Read(content)
	torrent, err := infodict.Make(bytes.NewReader(content), int64(size))
	require.NoError(r.t, err)
	file := filepath.Join(r.node.replica.Path("swarm"), "upload")
	require.NoError(r.t, os.WriteFile(file, content, 0o600))
	require.NoError(r.t, r.node.payloads.Swarm.Import(torrent, file))
	r.seeds(torrent.InfoHash)
	a := api.Artifact{
		Name: "app", Version: version, Length: int64(size), SHA256: fmt.Sprintf("%064x", torrent.InfoHash)[:64],
		InfoHash: torrent.InfoHash, PieceLength: torrent.PieceLength, OriginNode: r.node.cfg.ID,
	}
	meta := state.Metadata{Version: int64(len(r.node.replica.State().Artifacts()) + 1), Bytes: []byte("{}")}
	r.publishes(a, meta)
	return a, content
}

// seeds uploads a payload of this node to the others.
func (r *running) seeds(infoHash string) {
	r.t.Helper()
	require.NoError(r.t, r.node.payloads.Swarm.Seed(infoHash, func(context.Context, string, int64) (api.AnnounceResponse, error) {
		return api.AnnounceResponse{Interval: api.Duration(time.Minute), Size: 1}, nil
	}))
}

// Two nodes have a quota for a part of the published payloads only.
func TestCacheQuota(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	n1 := startWith(t, patient)
	n2 := n1.join("n2", nonVoter)
	_, err := n1.enrol("a1", n1.token(agentToken))
	require.NoError(t, err)
	var all []api.Artifact
	contents := map[string][]byte{}
	for i := range 6 {
		a, content := n1.publish(fmt.Sprintf("1.%d.0", i), size)
		all = append(all, a)
		contents[a.InfoHash] = content
	}
	both := []*running{n1, n2}
	require.True(t, eventually(func() bool { return len(n2.node.payloads.Swarm.Complete()) == len(all) }), "without a quota each node has everything")

	// A rollout needs the oldest payload. It must stay, although it is the least recently used.
	old := all[0]
	for _, n := range both {
		for i, a := range all {
			require.NoError(t, n.node.payloads.Swarm.Use(a.InfoHash, time.Now().Add(time.Duration(i-100)*time.Hour)))
		}
	}
	n1.do("/v1/rollouts", api.CreateRolloutRequest{
		ID: "r1", Kind: api.KindInstall, Artifact: old.Name, Version: old.Version, Selector: api.Selector{All: true},
	}, nil)
	const quota = 3*size + size/2
	n1.set(map[api.SettingKey]string{api.SettingNodeCacheQuota: fmt.Sprint(quota)})
	kept := map[string]int{"n1": 1, "n2": 1} // by node: the oldest payload, and those that the other node may evict
	for _, a := range all[1:] {
		kept[payloads.Keeper(a.InfoHash, []string{"n1", "n2"})]++
	}
	for _, n := range both {
		id := n.node.cfg.ID
		want := max(kept[id], quota/size)
		require.True(t, eventually(func() bool { return len(n.node.payloads.Swarm.Complete()) == want }), "%s keeps %d: %v", id, want, n.node.payloads.Swarm.Complete())
		require.True(t, n.node.payloads.Swarm.Has(old.InfoHash), "%s keeps what a rollout needs", id)
		if kept[id]*size > quota {
			n.says("swarm", api.StatusWarn, "more than node.cache_quota")
		} else {
			n.becomes("swarm", api.StatusOK)
		}
	}
	for _, a := range all {
		require.True(t, n1.node.payloads.Swarm.Has(a.InfoHash) || n2.node.payloads.Swarm.Has(a.InfoHash), "no node has %s", a.Version)
	}
	require.Contains(t, n1.scrape(), fmt.Sprintf("redflag_payload_quota_bytes %g", float64(quota)))

	// A new rollout needs an evicted payload: the node fetches it again, and evicts others.
	gone, from := api.Artifact{}, n2
	for _, a := range all {
		for _, n := range both {
			if !n.node.payloads.Swarm.Has(a.InfoHash) {
				gone, from = a, n
			}
		}
	}
	require.NotEmpty(t, gone.InfoHash)
	n1.do("/v1/rollouts", api.CreateRolloutRequest{
		ID: "r2", Kind: api.KindInstall, Artifact: gone.Name, Version: gone.Version, Selector: api.Selector{All: true},
	}, nil)
	require.True(t, eventually(func() bool { return from.node.payloads.Swarm.Has(gone.InfoHash) }), "%s is back on %s", gone.Version, from.node.cfg.ID)
	f, err := from.node.payloads.Swarm.Open(gone.InfoHash)
	require.NoError(t, err)
	defer f.Close()
	var got bytes.Buffer
	_, err = got.ReadFrom(f)
	require.NoError(t, err)
	require.True(t, bytes.Equal(contents[gone.InfoHash], got.Bytes()))
}
