package workaround

import (
	"context"
	"errors"
	"testing"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"github.com/anacrolix/torrent/storage"
	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// These tests show messages that make the library panic. Guard refuses them.

func TestLibraryPanicsOnABlockPastItsPiece(t *testing.T) {
	requirePanic(t, "write overflows piece", func() {
		p, l := newPayload(t, 1), newLibrary(t, nil)
		l.fetch(p)
		c := l.mustConnect(p.hash)
		go c.write(message(byte(pp.HaveAll)), message(byte(pp.Unchoke)))
		request, ok := c.await(pp.Request, testwait.Patience)
		require.True(t, ok)
		answer := p.piece(request)
		answer[prefixSize+8]++ // it begins one byte later
		c.discard()
		c.write(answer)
	})
}

func TestLibraryPanicsOnANegativePartOfTheInfo(t *testing.T) {
	requirePanic(t, "out of range", func() {
		p, l := newPayload(t, 1), newLibrary(t, nil)
		l.seed(p)
		c := l.mustConnect(p.hash)
		c.discard()
		c.write(extension(0, "d1:md11:ut_metadatai1eee"), extension(1, "d8:msg_typei0e5:piecei-1ee"))
	})
}

func TestLibraryPanicsOnHashesThatItNeverRequested(t *testing.T) {
	requirePanic(t, "onReadHashes", func() {
		p, l := newPayload(t, 1), newLibrary(t, nil)
		l.fetch(p)
		c := l.mustConnect(p.hash)
		c.discard()
		c.write(message(append([]byte{byte(pp.Hashes)}, make([]byte, 48)...)...))
	})
}

func TestLibraryPanicsOnARequestForHashesBeforeTheInfo(t *testing.T) {
	requirePanic(t, "onHashRequest", func() {
		p, l := newPayload(t, 1), newLibrary(t, nil)
		l.add(p.hash, nil, nil)
		c := l.mustConnect(p.hash)
		c.discard()
		c.write(message(append([]byte{byte(pp.HashRequest)}, make([]byte, 48)...)...))
	})
}

func TestLibraryPanicsOnAPeerThatTakesItsPiecesBack(t *testing.T) {
	requirePanic(t, "relative availability", func() {
		p, l := newPayload(t, 2), newLibrary(t, nil)
		added := l.fetch(p)
		c := l.mustConnect(p.hash)
		c.discard()
		c.write(message(byte(pp.HaveAll)), message(byte(pp.HaveNone)), numbers(pp.Have, 0), message(), message())
		added.Drop()
	})
}

// failingRead is a storage in which the first read waits until the torrent is
// closed, and then fails.
type failingRead struct {
	storage.ClientImpl
	started chan struct{}
	closed  func() <-chan struct{}
}

func (s *failingRead) OpenTorrent(ctx context.Context, info *metainfo.Info, hash metainfo.Hash) (storage.TorrentImpl, error) {
	opened, err := s.ClientImpl.OpenTorrent(ctx, info, hash)
	opened.NewReader, opened.NewPieceReader = nil, nil // they would not use ReadAt
	piece := opened.Piece
	opened.Piece = func(p metainfo.Piece) storage.PieceImpl { return failingPiece{piece(p), s} }
	return opened, err
}

type failingPiece struct {
	storage.PieceImpl
	s *failingRead
}

func (p failingPiece) ReadAt([]byte, int64) (int, error) {
	close(p.s.started)
	<-p.s.closed()
	return 0, errors.New("the file is closed")
}

// Inbound answers this defect: it leaves the library no request to read for.
func TestLibraryPanicsIfAReadFailsAfterDrop(t *testing.T) {
	requirePanic(t, "servePeerRequest", func() {
		p, l := newPayload(t, 1), newLibrary(t, nil)
		s := &failingRead{ClientImpl: l.storage(p, true), started: make(chan struct{})}
		added := l.add(p.hash, p.info, s)
		s.closed = func() <-chan struct{} { return added.Closed() }
		c := l.mustConnect(p.hash)
		go c.write(message(byte(pp.HaveNone)), message(byte(pp.Interested)))
		_, ok := c.await(pp.Unchoke, testwait.Patience)
		require.True(t, ok)
		c.discard()
		c.write(numbers(pp.Request, 0, 0, blockSize))
		<-s.started
		added.Drop()
	})
}

// The library stops downloading after a failed write. IgnoreWriteErrors works around this defect.
func TestLibraryPanicsAfterItStopsDownloading(t *testing.T) {
	requirePanic(t, "piece request order has", func() {
		p, l := newPayload(t, 2), newLibrary(t, nil)
		l.client.AddDialer(torrent.NetworkDialer{}) // never used: there are no peers
		added := l.fetch(p)
		added.DisallowDataDownload()
		for range 1 << 12 { // the library checks less and less often
			added.SetMaxEstablishedConns(10)
		}
	})
}
