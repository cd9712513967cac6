package workaround

import (
	"encoding/binary"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/bencode"
	"github.com/anacrolix/torrent/metainfo"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"github.com/anacrolix/torrent/storage"
	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
	"redflag/p2p/infodict"
)

const blockSize = infodict.BlockSize

// payload is a torrent with its content.
type payload struct {
	hash    metainfo.Hash
	info    []byte
	content []byte
}

// newPayload returns a payload of random content with pieces of one block each.
func newPayload(t *testing.T, pieces int) payload {
	t.Helper()
	p := payload{content: make([]byte, pieces*blockSize)}
	_, _ = rand.NewChaCha8([32]byte{byte(pieces)}).Read(p.content)
	info := metainfo.Info{Name: "payload", Length: int64(len(p.content)), PieceLength: blockSize}
	for i := range pieces {
		sum := metainfo.HashBytes(p.content[i*blockSize : (i+1)*blockSize])
		info.Pieces = append(info.Pieces, sum[:]...)
	}
	var err error
	p.info, err = bencode.Marshal(info)
	require.NoError(t, err)
	p.hash = metainfo.HashBytes(p.info)
	return p
}

// library is a client of the bare library, without any answer of this package. Its
// peers connect through pipes: nothing but the library buffers what they send.
type library struct {
	t      *testing.T
	dir    string
	client *torrent.Client
	conns  chan net.Conn
}

func newLibrary(t *testing.T, change func(*torrent.ClientConfig)) *library {
	t.Helper()
	l := &library{t: t, dir: t.TempDir(), conns: make(chan net.Conn)}
	c := torrent.NewDefaultClientConfig()
	c.DisableTCP, c.DisableUTP, c.NoDHT, c.DisablePEX, c.DisableTrackers = true, true, true, true, true
	c.DisableWebtorrent, c.DisableWebseeds, c.NoDefaultPortForwarding, c.DisableAcceptRateLimiting = true, true, true, true
	c.HeaderObfuscationPolicy = torrent.HeaderObfuscationPolicy{RequirePreferred: true}
	c.Seed = true
	c.KeepAliveTimeout = 100 * time.Millisecond // see TestLibraryMissesWakeUps
	c.DefaultStorage = storage.NewFileWithCompletion(l.dir, storage.NewMapPieceCompletion())
	c.Slogger = slog.New(slog.DiscardHandler)
	if change != nil {
		change(c)
	}
	var err error
	l.client, err = torrent.NewClient(c)
	require.NoError(t, err)
	l.client.AddListener(l)
	return l
}

// close closes the client. Tests do not call it if they leave the client locked, or with a request
// whose data it has yet to read: see TestLibraryPanicsIfAReadFailsAfterDrop.
func (l *library) close() { l.client.Close() }

// Accept implements the library's Listener.
func (l *library) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.client.Closed():
		return nil, net.ErrClosed
	}
}

// Addr implements the library's Listener.
func (l *library) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 1} }

// seed makes the library give p to its peers.
func (l *library) seed(p payload) *torrent.Torrent {
	l.t.Helper()
	return l.add(p.hash, p.info, l.storage(p, true))
}

// fetch makes the library request p from its peers.
func (l *library) fetch(p payload) *torrent.Torrent {
	l.t.Helper()
	t := l.add(p.hash, p.info, l.storage(p, false))
	t.DownloadAll()
	return t
}

// storage returns a storage that has all pieces of p, or none.
func (l *library) storage(p payload, complete bool) storage.ClientImpl {
	l.t.Helper()
	if complete {
		require.NoError(l.t, os.WriteFile(filepath.Join(l.dir, "payload"), p.content, 0o600))
	}
	known := storage.NewMapPieceCompletion()
	for i := range len(p.content) / blockSize {
		require.NoError(l.t, known.Set(metainfo.PieceKey{InfoHash: p.hash, Index: i}, complete))
	}
	return storage.NewFileWithCompletion(l.dir, known)
}

func (l *library) add(hash metainfo.Hash, info []byte, s storage.ClientImpl) *torrent.Torrent {
	t, _ := l.client.AddTorrentOpt(torrent.AddTorrentOpts{InfoHash: hash, InfoBytes: info, Storage: s, DisableInitialPieceCheck: true})
	return t
}

// peer is the other end of a connection to the library.
type peer struct {
	net.Conn
	t *testing.T
}

// pipe is the library's end. It has an IP address as a TCP connection has.
type pipe struct {
	net.Conn
	remote net.Addr
}

func (p pipe) RemoteAddr() net.Addr { return p.remote }

// connect opens a connection from port of one IP address, with the fast extension
// (BEP 6) and the extension protocol (BEP 10).
func (l *library) connect(port int, hash metainfo.Hash) (*peer, error) {
	near, far := net.Pipe()
	l.t.Cleanup(func() { _ = near.Close() })
	l.conns <- pipe{far, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 2), Port: port}}
	_ = near.SetDeadline(time.Now().Add(testwait.Patience))
	hello := append([]byte("\x13BitTorrent protocol"), 0, 0, 0, 0, 0, 16, 0, 4)
	hello = append(append(hello, hash[:]...), "-XX0001-"...)
	hello = binary.BigEndian.AppendUint64(hello, uint64(port))
	hello = binary.BigEndian.AppendUint32(hello, 0)
	if _, err := near.Write(hello); err != nil {
		return nil, err
	}
	_, err := io.ReadFull(near, make([]byte, len(hello)))
	return &peer{near, l.t}, err
}

func (l *library) mustConnect(hash metainfo.Hash) *peer {
	l.t.Helper()
	p, err := l.connect(1000, hash)
	require.NoError(l.t, err)
	return p
}

// read returns the next message, and false if none comes within d.
func (p *peer) read(d time.Duration) (kind pp.MessageType, body []byte, ok bool) {
	p.t.Helper()
	_ = p.SetReadDeadline(time.Now().Add(d))
	for {
		var size [4]byte
		if _, err := io.ReadFull(p, size[:]); err != nil {
			return 0, nil, false
		}
		b := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(p, b); err != nil {
			return 0, nil, false
		}
		if len(b) > 0 {
			return pp.MessageType(b[0]), b[1:], true
		}
	}
}

// await returns the body of the next message of a type, and false if none comes
// within d.
func (p *peer) await(kind pp.MessageType, d time.Duration) ([]byte, bool) {
	p.t.Helper()
	for end := time.Now().Add(d); ; {
		got, body, ok := p.read(time.Until(end))
		if !ok || got == kind {
			return body, ok
		}
	}
}

// discard reads on without looking.
func (p *peer) discard() { go func() { _, _ = io.Copy(io.Discard, p) }() }

func (p *peer) write(messages ...[]byte) {
	p.t.Helper()
	for _, m := range messages {
		_, err := p.Write(m)
		require.NoError(p.t, err)
	}
}

func extension(id byte, dict string) []byte { return message(append([]byte{20, id}, dict...)...) }

func numbers(kind pp.MessageType, n ...uint32) []byte {
	b := []byte{byte(kind)}
	for _, v := range n {
		b = binary.BigEndian.AppendUint32(b, v)
	}
	return message(b...)
}

// piece returns the answer to the body of a request.
func (p payload) piece(request []byte) []byte {
	index := binary.BigEndian.Uint32(request)
	head := numbers(pp.Piece, index, 0)[prefixSize:]
	return message(append(head, p.content[index*blockSize:(index+1)*blockSize]...)...)
}

const childEnv = "REDFLAG_TEST_BARE_LIBRARY"

// requirePanic runs f in a process of its own and requires a panic whose message or
// stack contains want.
func requirePanic(t *testing.T, want string, f func()) {
	t.Helper()
	if os.Getenv(childEnv) == t.Name() {
		f()
		time.Sleep(testwait.Patience)
		os.Exit(0)
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childEnv+"="+t.Name(), "TMPDIR="+t.TempDir()) // it removes nothing when it panics
	out, err := child.CombinedOutput()
	require.Error(t, err, "the library no longer panics: delete what answers this defect\n%s", out)
	require.Contains(t, string(out), "panic: ")
	require.Contains(t, string(out), want)
}
