package p2ptest

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p"
	"redflag/p2p/infodict"
	"redflag/p2p/peers"
	"redflag/p2p/socket"
	"redflag/ratelimit"
)

// World is a network of test machines.
type World struct {
	Tracker *Tracker
	tb      testing.TB
	ca      *authority
}

// NewWorld returns an empty world.
func NewWorld(tb testing.TB) *World {
	tb.Helper()
	return &World{
		Tracker: &Tracker{swarms: make(map[string]map[string]member)},
		tb:      tb,
		ca:      newAuthority(tb),
	}
}

// Options configure a machine. The zero value is a machine without rate limits and with an empty store.
type Options struct {
	Dir              string
	Upload, Download api.Rate
	Logger           hclog.Logger
	Banned           func(peerID string)
	Damaged          func(p2p.Damage)
	CloseIdle        bool
	// Lies turns off the check of outgoing blocks, so that the machine sends corrupt data to its peers.
	Lies bool
	// HoldAfter, if not zero, is how many bytes the machine sends before Release. It applies to
	// incoming connections, the only kind that a seed has.
	HoldAfter int
}

// Machine is a member of a World. It is closed when the test ends.
type Machine struct {
	*p2p.Swarm
	Peer     peers.Peer
	Dir      string
	Addr     string
	Announce p2p.Announcer
	// Release lifts the upload rate limit and Options.HoldAfter. It may be called more than once.
	Release func()
}

// Join starts a machine.
func (w *World) Join(peer peers.Peer, o Options) *Machine {
	w.tb.Helper()
	if o.Dir == "" {
		o.Dir = w.tb.TempDir()
	}
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	inner, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // a test harness
	require.NoError(w.tb, err)
	settings := w.ca.issue(w.tb, peer)
	upload := ratelimit.NewBucket(o.Upload)
	h := &hold{released: make(chan struct{})}
	h.left.Store(int64(o.HoldAfter))
	ln := limited{Listener: inner}
	if o.HoldAfter > 0 {
		ln.hold = h
	}
	s, err := p2p.New(p2p.Config{
		Dir:      o.Dir,
		Self:     peer,
		Listener: tls.NewListener(ln, settings),
		Dial:     dial(settings),
		Identify: identify,
		Upload:   upload,
		Download: ratelimit.NewBucket(o.Download),
		Banned:   o.Banned, Damaged: o.Damaged, Unchecked: o.Lies, CloseIdle: o.CloseIdle,
		Logger: o.Logger,
	})
	require.NoError(w.tb, err)
	w.tb.Cleanup(func() { _ = s.Close() })
	return &Machine{
		Swarm:    s,
		Peer:     peer,
		Dir:      o.Dir,
		Addr:     inner.Addr().String(),
		Announce: w.Tracker.Announcer(peer, inner.Addr().String()),
		Release: sync.OnceFunc(func() {
			upload.SetRate(api.Unlimited)
			close(h.released)
		}),
	}
}

// Listen returns a listener with a peer's certificate, for a test that writes
// protocol messages itself, and announces the peer as a seed.
func (w *World) Listen(peer peers.Peer, infoHash string) net.Listener {
	w.tb.Helper()
	inner, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // a test harness
	require.NoError(w.tb, err)
	w.tb.Cleanup(func() { _ = inner.Close() })
	_, err = w.Tracker.Announcer(peer, inner.Addr().String())(w.tb.Context(), infoHash, 0)
	require.NoError(w.tb, err)
	return tls.NewListener(inner, w.ca.issue(w.tb, peer))
}

// Dial connects to a machine with a peer's certificate.
func (w *World) Dial(peer peers.Peer, m *Machine) net.Conn {
	w.tb.Helper()
	c, err := dial(w.ca.issue(w.tb, peer))(w.tb.Context(), m.Addr)
	require.NoError(w.tb, err)
	w.tb.Cleanup(func() { _ = c.Close() })
	return c
}

// Seed imports content under the torrent t and announces it. It does not check
// that they belong together, so a test can create a machine with false data.
func (m *Machine) Seed(tb testing.TB, t infodict.Torrent, content []byte) {
	tb.Helper()
	path := filepath.Join(m.Dir, "upload")
	require.NoError(tb, os.WriteFile(path, content, 0o600))
	require.NoError(tb, m.Import(t, path))
	require.NoError(tb, m.Swarm.Seed(t.InfoHash, m.Announce))
	// The swarm announces in the background. A peer that announced before the seed would wait a second for
	// its own next announce.
	_, err := m.Announce(tb.Context(), t.InfoHash, 0)
	require.NoError(tb, err)
}

// Spec returns the arguments with which the machine fetches t.
func (m *Machine) Spec(t infodict.Torrent) p2p.FetchSpec {
	return p2p.FetchSpec{InfoHash: t.InfoHash, Length: t.Length, PieceLength: t.PieceLength, Announce: m.Announce}
}

// MakeTorrent returns the torrent of content.
func MakeTorrent(tb testing.TB, content []byte) infodict.Torrent {
	tb.Helper()
	t, err := infodict.Make(bytes.NewReader(content), int64(len(content)))
	require.NoError(tb, err)
	return t
}

// limited is a listener whose connections count their bytes and can be rate-limited.
type limited struct {
	net.Listener
	hold *hold // nil if uploads are not held
}

// Accept implements net.Listener.
func (l limited) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if l.hold != nil {
		c = &heldConn{Conn: c, hold: l.hold, closed: make(chan struct{})}
	}
	return socket.Wrap(c), nil
}

func dial(settings *tls.Config) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return tls.Client(socket.Wrap(c), settings), nil
	}
}
