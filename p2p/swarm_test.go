package p2p_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/testwait"
	"redflag/p2p"
	"redflag/p2p/infodict"
	"redflag/p2p/p2ptest"
	"redflag/p2p/peers"
)

func content(tb testing.TB, size int) []byte {
	tb.Helper()
	b := make([]byte, size)
	_, err := rand.Read(b)
	require.NoError(tb, err)
	return b
}

func agent(i int) peers.Peer { return peers.Peer{ID: fmt.Sprintf("agent-%d", i), Region: "eu"} }
func node(id, region string) peers.Peer {
	return peers.Peer{ID: id, Region: region, Node: true}
}

// requirePayload compares the stored payload with want.
func requirePayload(tb testing.TB, m *p2ptest.Machine, t infodict.Torrent, want []byte) {
	tb.Helper()
	require.True(tb, m.Has(t.InfoHash))
	require.Equal(tb, []string{t.InfoHash}, m.Complete())
	require.Equal(tb, 1, m.CountComplete())
	f, err := m.Open(t.InfoHash)
	require.NoError(tb, err)
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	require.NoError(tb, err)
	require.Equal(tb, sha256.Sum256(want), [32]byte(h.Sum(nil)))
}

// halfSeed starts a node that sends half of a payload, and the rest after its Release.
func halfSeed(tb testing.TB, w *p2ptest.World, t infodict.Torrent, content []byte) *p2ptest.Machine {
	tb.Helper()
	seed := w.Join(node("node-1", "eu"), p2ptest.Options{HoldAfter: len(content) / 2})
	seed.Seed(tb, t, content)
	return seed
}

// startFetching fetches on all machines while the test goes on. wait returns when all are complete.
func startFetching(tb testing.TB, t infodict.Torrent, machines ...*p2ptest.Machine) (wait func() []api.Transfer) {
	tb.Helper()
	got := make([]api.Transfer, len(machines))
	var g errgroup.Group
	for i, m := range machines {
		g.Go(func() (err error) {
			got[i], err = m.Fetch(tb.Context(), m.Spec(t), nil)
			return err
		})
	}
	return func() []api.Transfer {
		tb.Helper()
		require.NoError(tb, g.Wait())
		return got
	}
}

// awaitLog waits until a log contains text.
func awaitLog(tb testing.TB, logs *lockedBuffer, text string) {
	tb.Helper()
	require.Eventually(tb, func() bool { return strings.Contains(logs.String(), text) }, testwait.Patience, 10*time.Millisecond, "the log lacks %q", text)
}

// fetchAll fetches on all machines concurrently.
func fetchAll(tb testing.TB, t infodict.Torrent, machines []*p2ptest.Machine) []api.Transfer {
	tb.Helper()
	return startFetching(tb, t, machines...)()
}

func TestCapsLimitASwarm(t *testing.T) {
	t.Parallel()
	const limit = api.Rate(16_000_000)
	for name, rateLimits := range map[string][2]p2ptest.Options{"upload": {{Upload: limit}, {}}, "download": {{}, {Download: limit}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := p2ptest.NewWorld(t)
			want := content(t, 2<<20)
			torrent := p2ptest.MakeTorrent(t, want)
			w.Join(agent(1), rateLimits[0]).Seed(t, torrent, want)
			m := w.Join(agent(2), rateLimits[1])
			start := time.Now()
			fetchAll(t, torrent, []*p2ptest.Machine{m})
			// A bucket that was idle admits 40 ms of its rate at once.
			require.Less(t, float64(len(want))/time.Since(start).Seconds(), 1.05*limit.BytesPerSecond())
		})
	}
}

func TestSwarmTakesMoreFromPeersThanFromTheNode(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	rateLimits := p2ptest.Options{Upload: 32_000_000, Download: 64_000_000}
	want := content(t, 8<<20+12345)
	torrent := p2ptest.MakeTorrent(t, want)
	seed := w.Join(node("node-1", "eu"), rateLimits)
	seed.Seed(t, torrent, want)
	var agents []*p2ptest.Machine
	for i := range 4 {
		agents = append(agents, w.Join(agent(i), rateLimits))
	}
	start := time.Now()
	var sum api.Transfer
	for i, got := range fetchAll(t, torrent, agents) {
		requirePayload(t, agents[i], torrent, want)
		require.EqualValues(t, len(want), got.Done)
		require.EqualValues(t, len(want), got.FromPeers+got.FromNodes, "every byte is accounted for")
		sum.FromPeers += got.FromPeers
		sum.FromNodes += got.FromNodes
	}
	took := time.Since(start).Seconds()
	t.Logf("from peers %d, from the node %d; makespan / T_min = %.2f", sum.FromPeers, sum.FromNodes,
		took/(float64(len(want))/rateLimits.Upload.BytesPerSecond()))
	require.Greater(t, sum.FromPeers, sum.FromNodes)

	require.Eventually(t, func() bool {
		left, ok := w.Tracker.Left(torrent.InfoHash, agents[0].Peer.ID)
		return ok && left == 0
	}, testwait.Patience, 10*time.Millisecond, "a complete machine announces that it seeds")
}

func TestCorruptPeerIsBannedAlone(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 3<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	rateLimits := p2ptest.Options{Upload: 40_000_000}
	seed := halfSeed(t, w, torrent, want) // so that the agents cannot finish without meeting the liar
	w.Join(agent(9), p2ptest.Options{Upload: rateLimits.Upload, Lies: true}).Seed(t, torrent, content(t, len(want)))

	var logs lockedBuffer
	logger := hclog.New(&hclog.LoggerOptions{Output: &logs, Level: hclog.Info})
	var agents []*p2ptest.Machine
	for i := range 3 {
		agents = append(agents, w.Join(agent(i), p2ptest.Options{Upload: rateLimits.Upload, Logger: logger}))
	}
	wait := startFetching(t, torrent, agents...)
	awaitLog(t, &logs, telemetry.MessagePieceCorrupt)
	seed.Release()
	for i, got := range wait() {
		requirePayload(t, agents[i], torrent, want)
		require.EqualValues(t, len(want), got.FromPeers+got.FromNodes)
		stats, ok := agents[i].Stats(torrent.InfoHash)
		require.True(t, ok)
		require.LessOrEqual(t, stats.Corrupt, got.Total, "no piece is spoiled again and again")
		t.Logf("%s: %+v", agents[i].Peer.ID, stats)
	}
	awaitLog(t, &logs, telemetry.MessagePeerBanned)
	for line := range strings.Lines(logs.String()) {
		if strings.Contains(line, telemetry.MessagePeerBanned) {
			require.Contains(t, line, "peer=agent-9")
		}
		if strings.Contains(line, telemetry.MessagePieceCorrupt) {
			require.Contains(t, line, "agent-9", "the liar had a hand in every corrupt piece")
		}
	}
}

func TestWithheldPayloadIsNotGiven(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 2<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	seed, late := w.Join(agent(1), p2ptest.Options{}), w.Join(agent(2), p2ptest.Options{})
	seed.Seed(t, torrent, want)
	changed, err := seed.Give(torrent.InfoHash, p2p.Nobody)
	require.NoError(t, err)
	require.True(t, changed)
	changed, err = seed.Give(torrent.InfoHash, p2p.Nobody)
	require.NoError(t, err)
	require.False(t, changed)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	spec, announces := late.Spec(torrent), 0
	spec.Announce = func(ctx context.Context, infoHash string, left int64) (api.AnnounceResponse, error) {
		if announces++; announces == 2 { // the first announce found the seed
			cancel()
		}
		return late.Announce(ctx, infoHash, left)
	}
	got, err := late.Fetch(ctx, spec, nil)
	require.ErrorIs(t, err, context.Canceled)
	require.Zero(t, got.Done)

	_, err = seed.Give(torrent.InfoHash, p2p.Everybody)
	require.NoError(t, err)
	_, err = late.Fetch(t.Context(), late.Spec(torrent), nil)
	require.NoError(t, err)
	requirePayload(t, late, torrent, want)
	_, err = seed.Give(strings.Repeat("0", 40), p2p.Everybody)
	require.ErrorIs(t, err, p2p.ErrNotComplete)
}

func TestCancelKeepsWhatWasFetched(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 4<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	seed := halfSeed(t, w, torrent, want)
	m := w.Join(agent(1), p2ptest.Options{})

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	half, err := m.Fetch(ctx, m.Spec(torrent), func(p api.Transfer) {
		if p.Done > 0 {
			cancel()
		}
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Positive(t, half.Done)
	require.Less(t, half.Done, half.Total)
	require.False(t, m.Has(torrent.InfoHash))
	_, err = m.Open(torrent.InfoHash)
	require.ErrorIs(t, err, p2p.ErrNotComplete)
	_, open := m.Stats(torrent.InfoHash)
	require.False(t, open, "the download has stopped")
	require.GreaterOrEqual(t, m.Kept(m.Spec(torrent)), half.Done)
	require.Less(t, m.Kept(m.Spec(torrent)), half.Total)

	seed.Release()
	rest, err := m.Fetch(t.Context(), m.Spec(torrent), nil)
	require.NoError(t, err)
	requirePayload(t, m, torrent, want)
	require.LessOrEqual(t, half.Done+rest.FromPeers+rest.FromNodes, rest.Total, "nothing verified is fetched twice")
	require.Equal(t, half.Total, m.Kept(m.Spec(torrent)))
}

// snapshot copies the store of a running swarm, as a kill would leave it. It
// copies the bits first, because they must not be newer than the data.
func snapshot(t *testing.T, store string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"pieces", "info", "data"} {
		files, err := filepath.Glob(filepath.Join(store, "*", name))
		require.NoError(t, err)
		require.Len(t, files, 1)
		b, err := os.ReadFile(files[0])
		require.NoError(t, err)
		to := filepath.Join(dir, filepath.Base(filepath.Dir(files[0])))
		require.NoError(t, os.MkdirAll(to, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(to, name), b, 0o600))
	}
	return dir
}

func TestResumeAfterCloseAndAfterKill(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(t *testing.T, m *p2ptest.Machine) (dir string){
		"close": func(t *testing.T, m *p2ptest.Machine) string {
			t.Helper()
			require.NoError(t, m.Close())
			return m.Dir
		},
		"kill": func(t *testing.T, m *p2ptest.Machine) string {
			t.Helper()
			return snapshot(t, m.Dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := p2ptest.NewWorld(t)
			want := content(t, 4<<20)
			torrent := p2ptest.MakeTorrent(t, want)
			seed := halfSeed(t, w, torrent, want)
			before := w.Join(agent(1), p2ptest.Options{})

			var dir string
			var done int64
			_, err := before.Fetch(t.Context(), before.Spec(torrent), func(p api.Transfer) {
				if p.Done > 0 && p.Done < p.Total && dir == "" {
					done = p.Done
					dir = stop(t, before)
					_ = before.Close()
				}
			})
			require.ErrorIs(t, err, p2p.ErrClosed)

			seed.Release()
			after := w.Join(agent(1), p2ptest.Options{Dir: dir})
			require.Empty(t, after.Complete())
			require.Zero(t, after.CountComplete())
			got, err := after.Fetch(t.Context(), after.Spec(torrent), nil)
			require.NoError(t, err)
			requirePayload(t, after, torrent, want)
			require.LessOrEqual(t, got.FromPeers+got.FromNodes, got.Total-done, "verified pieces are not fetched again")
		})
	}
}

func TestImportedPayloadIsSeededAfterRestart(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 1<<20+7)
	torrent := p2ptest.MakeTorrent(t, want)
	first := w.Join(node("node-1", "eu"), p2ptest.Options{})
	first.Seed(t, torrent, want)
	first.Seed(t, torrent, want) // again, which changes nothing
	require.NoError(t, first.Close())

	second := w.Join(node("node-1", "eu"), p2ptest.Options{Dir: first.Dir})
	requirePayload(t, second, torrent, want)
	require.NoError(t, second.Swarm.Seed(torrent.InfoHash, second.Announce))

	// What a node of another region fetches counts as WAN traffic.
	far := w.Join(node("node-2", "us"), p2ptest.Options{})
	_, err := far.Fetch(t.Context(), far.Spec(torrent), nil)
	require.NoError(t, err)
	requirePayload(t, far, torrent, want)
	stats, ok := far.Stats(torrent.InfoHash)
	require.True(t, ok)
	require.EqualValues(t, len(want), stats.FromNodes)
	require.EqualValues(t, len(want), stats.FromOtherRegions)
	require.Zero(t, stats.FromPeers)

	require.NoError(t, far.Remove(torrent.InfoHash))
	require.False(t, far.Has(torrent.InfoHash))
	require.NoDirExists(t, filepath.Join(far.Dir, torrent.InfoHash))
}

func TestConcurrentFetchesJoinAndOutlastATrackerThatIsDown(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 2<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	seed := w.Join(node("node-1", "eu"), p2ptest.Options{})
	seed.Seed(t, torrent, want)
	w.Tracker.SetDown(true)

	m := w.Join(agent(1), p2ptest.Options{})
	var g errgroup.Group
	ctx, cancel := context.WithCancel(t.Context())
	first := make(chan error, 1)
	go func() {
		_, err := m.Fetch(ctx, m.Spec(torrent), nil)
		first <- err
	}()
	for range 2 {
		g.Go(func() error {
			_, err := m.Fetch(context.Background(), m.Spec(torrent), nil)
			return err
		})
	}
	require.Eventually(t, func() bool { _, ok := m.Stats(torrent.InfoHash); return ok }, testwait.Patience, time.Millisecond)
	cancel()
	require.ErrorIs(t, <-first, context.Canceled)
	w.Tracker.SetDown(false)
	require.NoError(t, g.Wait())
	requirePayload(t, m, torrent, want)
}

func TestInfoMismatch(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 1<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	w.Join(node("node-1", "eu"), p2ptest.Options{}).Seed(t, torrent, want)
	m := w.Join(agent(1), p2ptest.Options{})
	// With the same number of digits and pieces, the info dictionary has the
	// expected size and another content.
	spec := m.Spec(torrent)
	spec.Length--
	_, err := m.Fetch(t.Context(), spec, nil)
	require.ErrorIs(t, err, p2p.ErrInfoMismatch)
}

func TestBadArguments(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	m := w.Join(agent(1), p2ptest.Options{})
	torrent := p2ptest.MakeTorrent(t, content(t, 1<<20))
	for _, spec := range []p2p.FetchSpec{
		{InfoHash: "../../etc", Length: 1, PieceLength: torrent.PieceLength},
		{InfoHash: strings.ToUpper(torrent.InfoHash), Length: 1, PieceLength: torrent.PieceLength},
		{InfoHash: torrent.InfoHash, Length: 0, PieceLength: torrent.PieceLength},
		{InfoHash: torrent.InfoHash, Length: 1 << 60, PieceLength: torrent.PieceLength},
		{InfoHash: torrent.InfoHash, Length: 1, PieceLength: 3},
	} {
		_, err := m.Fetch(t.Context(), spec, nil)
		require.ErrorIs(t, err, p2p.ErrInvalid)
	}
	require.ErrorIs(t, m.Swarm.Seed(torrent.InfoHash, m.Announce), p2p.ErrNotComplete)
	short := filepath.Join(t.TempDir(), "short")
	require.NoError(t, os.WriteFile(short, []byte("short"), 0o600))
	require.ErrorIs(t, m.Import(torrent, short), p2p.ErrInvalid)
	broken := torrent
	broken.Info = bytes.ToUpper(broken.Info)
	require.ErrorIs(t, m.Import(broken, short), p2p.ErrInvalid)
	require.NoError(t, m.Remove(torrent.InfoHash))
	require.NoError(t, m.Close())
	_, err := m.Fetch(t.Context(), m.Spec(torrent), nil)
	require.ErrorIs(t, err, p2p.ErrClosed)
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
