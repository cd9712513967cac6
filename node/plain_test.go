package node

import (
	"bytes"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/p2p/infodict"
	"redflag/p2p/tracker"
)

// published publishes an artifact at this node, without signatures.
func (r *running) published(name, version string, content []byte) api.Artifact {
	r.t.Helper()
	torrent, err := infodict.Make(bytes.NewReader(content), int64(len(content)))
	require.NoError(r.t, err)
	path := filepath.Join(r.node.replica.Path("uploads"), torrent.InfoHash)
	require.NoError(r.t, os.WriteFile(path, content, 0o600))
	require.NoError(r.t, r.node.payloads.Swarm.Import(torrent, path))
	meta := state.Metadata{Version: 1, Bytes: []byte("{}")}
	a := api.Artifact{
		Name: name, Version: version, Length: torrent.Length, SHA256: hex.EncodeToString(make([]byte, 32)),
		InfoHash: torrent.InfoHash, PieceLength: torrent.PieceLength, OriginNode: r.node.cfg.ID,
	}
	r.publishes(a, meta)
	return a
}

func TestPlainModeNeedsFlagAndSetting(t *testing.T) {
	t.Parallel()
	without := start(t)
	without.set(map[api.SettingKey]string{api.SettingSwarmPlain: "true"})
	r := startWith(t, func(c *Config) { c.PlainListen = "127.0.0.1:0" })
	a := r.published("app", "1", bytes.Repeat([]byte("payload"), 1000))
	require.Empty(t, r.node.payloads.PlainTracker(), "the setting is off")

	r.set(map[api.SettingKey]string{api.SettingSwarmPlain: "true"})
	require.True(t, eventually(func() bool { return r.node.payloads.PlainTracker() != "" }))
	require.Empty(t, without.node.payloads.PlainTracker(), "it runs without --plain-listen")
	at, err := url.Parse(r.node.payloads.PlainTracker())
	require.NoError(t, err)
	ask := func(infoHash string) string {
		hash, err := hex.DecodeString(infoHash)
		require.NoError(t, err)
		q := url.Values{"info_hash": {string(hash)}, "peer_id": {"-XX0001-abcdefghijkl"}, "port": {"6881"}, "left": {"7"}}
		resp, err := http.Get(at.String() + "?" + q.Encode())
		require.NoError(t, err)
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return string(b)
	}
	torrent := "/v1/artifacts/app/1/torrent"
	_, b := r.ask(http.MethodGet, torrent, nil)
	mi, err := metainfo.Load(bytes.NewReader(b))
	require.NoError(t, err)
	require.Equal(t, r.node.payloads.PlainTracker(), mi.Announce)
	info, err := mi.UnmarshalInfo()
	require.NoError(t, err)
	require.Equal(t, "app-1", info.Name)
	require.Contains(t, ask(mi.HashInfoBytes().HexString()), "8:completei1e10:incompletei1e")
	require.Contains(t, ask(a.InfoHash), "failure reason", "the info hash of the agents")
	listed := r.node.tracker.Announce(a.InfoHash, tracker.Member{ID: "a1", Region: "eu", Left: 1}, time.Now())
	require.Empty(t, listed.Peers, "the tracker of the agents must not list standard clients")
	here, err := r.node.swarms.MeshSwarm(&http.Request{Pattern: "/{hash}"})
	require.NoError(t, err)
	require.Empty(t, here)
	require.Contains(t, r.scrape(), "redflag_plain_announces_total 1\n")

	r.set(map[api.SettingKey]string{api.SettingSwarmPlain: "false"})
	require.True(t, eventually(func() bool {
		c, err := net.Dial("tcp", at.Host)
		if err == nil {
			c.Close()
		}
		return err != nil
	}), "the port must be closed")
	require.True(t, eventually(func() bool { return r.node.payloads.PlainStats().Listed == 0 }), "the clients are forgotten")

	resp, b := r.ask(http.MethodGet, torrent, nil)
	require.Equal(t, http.StatusConflict, resp.StatusCode)
	require.Contains(t, string(b), "the setting swarm.plain is off")
	resp, b = r.ask(http.MethodGet, torrent+"?tracker=http://tracker.example.org/announce", nil)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%s", b)
	require.Contains(t, string(b), "35:http://tracker.example.org/announce")
	resp, _ = r.ask(http.MethodGet, torrent+"?tracker=file:///etc/passwd", nil)
	require.Equal(t, http.StatusBadRequest, resp.StatusCode)
}

func TestNodeStopsInPlainMode(t *testing.T) {
	t.Parallel()
	r := startWith(t, func(c *Config) { c.PlainListen = "127.0.0.1:0" })
	r.set(map[api.SettingKey]string{api.SettingSwarmPlain: "true"})
	require.True(t, eventually(func() bool { return r.node.payloads.PlainTracker() != "" }))
	require.Eventually(t, func() bool { r.stop(); return true }, testwait.Patience, time.Millisecond, "the node stops")
}
