package p2p_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/p2p"
	"redflag/p2p/infodict"
	"redflag/p2p/p2ptest"
)

// shop is a Source that counts what it serves.
type shop struct {
	info, content []byte

	mu    sync.Mutex
	sold  map[int64]int // by offset
	fails int
	lie   bool
	lied  int64 // size of the corrupt range
}

func (s *shop) Info(context.Context, string, int64) ([]byte, error) { return s.info, nil }

func (s *shop) Range(ctx context.Context, _ string, at int64, b []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fails > 0 {
		s.fails--
		return errors.New("busy")
	}
	s.sold[at]++
	copy(b, s.content[at:])
	if s.lie {
		s.lie, s.lied = false, int64(len(b))
		b[0]++
	}
	return nil
}

func (s *shop) sales() (n int, twice bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.sold {
		n += k
		twice = twice || k > 1
	}
	return n, twice
}

func fallback(s *shop, patience time.Duration) *p2p.Fallback {
	return &p2p.Fallback{Source: s, Limits: func() (time.Duration, api.Rate) { return patience, 256_000 }}
}

// No peer is reachable: even the info dictionary comes from the source.
func TestFallbackFetchesAll(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 3<<20+123)
	torrent := p2ptest.MakeTorrent(t, want)
	s := &shop{info: torrent.Info, content: want, sold: map[int64]int{}, fails: 1, lie: true}
	m := w.Join(agent(1), p2ptest.Options{})
	spec := m.Spec(torrent)
	spec.Fallback = fallback(s, 50*time.Millisecond)
	got, err := m.Fetch(t.Context(), spec, nil)
	require.NoError(t, err)
	requirePayload(t, m, torrent, want)
	require.Equal(t, int64(len(want)), got.FromFallback)
	require.Zero(t, got.FromPeers+got.FromNodes)
	n, _ := s.sales()
	pieces := (int64(len(want)) + torrent.PieceLength - 1) / torrent.PieceLength
	require.EqualValues(t, pieces+1, n, "each piece once, and again the one that was not right")
	stats, _ := m.Stats(torrent.InfoHash)
	require.Equal(t, s.lied, stats.Corrupt)
	require.Positive(t, s.lied)

	// A payload from the source is shared with peers.
	other := w.Join(agent(2), p2ptest.Options{})
	got, err = other.Fetch(t.Context(), other.Spec(torrent), nil)
	require.NoError(t, err)
	require.Equal(t, int64(len(want)), got.FromPeers)
}

// A matching hash proves nothing about the form of an info dictionary, because a node may have chosen both.
func TestFallbackRefusesAMalformedInfoDictionary(t *testing.T) {
	t.Parallel()
	var logs lockedBuffer
	m := p2ptest.NewWorld(t).Join(agent(1), p2ptest.Options{Logger: hclog.New(&hclog.LoggerOptions{Output: &logs})})
	info := []byte("d4:name100000000:e")
	spec := m.Spec(p2ptest.MakeTorrent(t, content(t, 1<<20)))
	spec.InfoHash = metainfo.HashBytes(info).HexString()
	spec.Fallback = fallback(&shop{info: info}, 50*time.Millisecond)
	var fetching sync.WaitGroup
	t.Cleanup(fetching.Wait)
	fetching.Go(func() { _, _ = m.Fetch(t.Context(), spec, nil) })

	require.Eventually(t, func() bool { return strings.Contains(logs.String(), "from a node failed") }, testwait.Patience, 10*time.Millisecond)
	require.Contains(t, logs.String(), infodict.ErrInvalid.Error(), "the library must not be the one that refuses it")
}

// The swarm fails halfway. The source serves only missing pieces, and the swarm
// is used again once it is back.
func TestFallbackResumesAndGoesBack(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 8<<20)
	torrent := p2ptest.MakeTorrent(t, want)
	first := halfSeed(t, w, torrent, want)

	m := w.Join(agent(1), p2ptest.Options{})
	spec := m.Spec(torrent)
	s := &shop{info: torrent.Info, content: want, sold: map[int64]int{}}
	var mu sync.Mutex
	patience := time.Duration(0)
	spec.Fallback = &p2p.Fallback{Source: &gate{shop: s, open: make(chan struct{})}, Limits: func() (time.Duration, api.Rate) {
		mu.Lock()
		defer mu.Unlock()
		return patience, 256_000
	}}
	done := make(chan error, 1)
	var got api.Transfer
	go func() {
		var err error
		got, err = m.Fetch(context.Background(), spec, nil)
		done <- err
	}()
	fetched := func() p2p.Stats { st, _ := m.Stats(torrent.InfoHash); return st }
	require.Eventually(t, func() bool { return fetched().Done >= 2<<20 }, testwait.Patience, 5*time.Millisecond)
	require.NoError(t, first.Close())
	mu.Lock()
	patience = time.Second
	mu.Unlock()
	require.Eventually(t, func() bool { return fetched().FromFallback >= 4*torrent.PieceLength }, testwait.Patience, 5*time.Millisecond)

	// The source serves four pieces and then blocks, so the swarm has to deliver
	// the rest.
	w.Join(node("node-2", "eu"), p2ptest.Options{}).Seed(t, torrent, want)
	select {
	case err := <-done:
		require.NoError(t, err)
	case <-time.After(testwait.Patience):
		t.Fatal("the swarm was not used again")
	}
	requirePayload(t, m, torrent, want)
	n, twice := s.sales()
	require.False(t, twice, "nothing is asked for twice")
	require.Equal(t, int64(n)*torrent.PieceLength, got.FromFallback)
	require.Positive(t, got.FromNodes)
	require.GreaterOrEqual(t, int64(len(want)), got.FromFallback+(2<<20), "what the swarm had brought is kept")
}

// gate serves four ranges and then blocks.
type gate struct {
	*shop
	open chan struct{}
}

func (g *gate) Range(ctx context.Context, hash string, at int64, b []byte) error {
	if n, _ := g.sales(); n >= 4 {
		select {
		case <-g.open:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return g.shop.Range(ctx, hash, at, b)
}
