package workaround

import (
	"context"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"github.com/anacrolix/torrent/storage"
	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// TestLibraryMissesWakeUps has a peer send the next request as soon as it has an
// answer. Sooner or later the library forgets one until the next keep-alive.
// Configure answers this.
func TestLibraryMissesWakeUps(t *testing.T) {
	tier.Release(t, "tries for up to a minute to hit a race in the library")
	p, l := newPayload(t, 1), newLibrary(t, func(c *torrent.ClientConfig) { c.KeepAliveTimeout = time.Hour })
	defer l.close()
	l.seed(p)
	c := l.mustConnect(p.hash)
	go c.write(message(byte(pp.HaveNone)), message(byte(pp.Interested)))
	_, ok := c.await(pp.Unchoke, testwait.Patience)
	require.True(t, ok)
	start := time.Now()
	for n := 0; time.Since(start) < 60*time.Second; n++ {
		_ = c.SetWriteDeadline(time.Now().Add(testwait.Patience))
		c.write(numbers(pp.Request, 0, 0, 1))
		if _, ok := c.await(pp.Piece, 2*time.Second); !ok {
			t.Logf("request %d got no answer", n)
			c.write(message(byte(pp.Interested))) // it wakes the writer
			_, ok := c.await(pp.Piece, testwait.Patience)
			require.True(t, ok, "the answer was ready")
			return
		}
	}
	t.Fatal("every request got its answer: delete the short keep-alive interval")
}

// TestLibraryWaitsForPiecesThatNoPeerHas has a budget of four pieces, and a peer
// with one of 64. Configure answers this.
func TestLibraryWaitsForPiecesThatNoPeerHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := newPayload(t, 64), newLibrary(t, func(c *torrent.ClientConfig) { c.MaxUnverifiedBytes = 4 * blockSize })
		defer l.close()
		l.fetch(p)
		c := l.mustConnect(p.hash)
		go c.write(message(byte(pp.HaveNone)), numbers(pp.Have, 7), message(byte(pp.Unchoke)))
		_, ok := c.await(pp.Request, time.Second)
		require.False(t, ok, "the library requests the piece: leave MaxUnverifiedBytes as it is")
	})
}

// TestLibraryRefusesPeersUntilPiecesAreWanted connects in the moment between the arrival of the info dictionary
// and the choice of pieces. Configure answers this.
func TestLibraryRefusesPeersUntilPiecesAreWanted(t *testing.T) {
	connect := func(change func(*torrent.ClientConfig)) error {
		p, l := newPayload(t, 4), newLibrary(t, change)
		defer l.close()
		l.add(p.hash, p.info, l.storage(p, false))
		_, err := l.connect(1000, p.hash)
		return err
	}
	require.Error(t, connect(nil), "the library accepts the peer: leave AlwaysWantConns as it is")
	require.NoError(t, connect(Configure))
}

// TestHaveMessageClosesTheRequestWindow lets the library's window of requests grow,
// and then sends have messages in the middle of one. Inbound answers this.
func TestHaveMessageClosesTheRequestWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := newPayload(t, 1024), newLibrary(t, nil)
		defer l.close()
		l.fetch(p)
		c := l.mustConnect(p.hash)
		go func() {
			c.write(message(byte(pp.HaveNone)))
			for i := range uint32(512) {
				c.write(numbers(pp.Have, i))
			}
			c.write(message(byte(pp.Unchoke)))
		}()
		// window returns the requests that arrive until there is a pause. The first may
		// take longer, because the library checks the hashes of earlier pieces.
		window := func(first time.Duration) (requests [][]byte) {
			for pause := first; ; pause = 300 * time.Millisecond {
				r, ok := c.await(pp.Request, pause)
				if !ok {
					return requests
				}
				requests = append(requests, r)
			}
		}
		answer := func(requests [][]byte) {
			go func() {
				for _, r := range requests {
					c.write(p.piece(r))
				}
			}()
		}
		var open [][]byte
		for start := time.Now(); len(open) < 16; open = window(2 * time.Second) {
			require.Less(t, time.Since(start), 60*time.Second, "the window does not grow")
			answer(open)
			if len(open) == 0 {
				go c.write(message(byte(pp.Interested))) // TestLibraryMissesWakeUps
			}
		}
		for i := range uint32(4) {
			go c.write(numbers(pp.Have, 600+i))
			open = append(open, window(300*time.Millisecond)...)
		}
		answer(open)
		next := window(2 * time.Second)
		t.Logf("%d requests were open, then %d", len(open), len(next))
		require.Less(t, len(next), len(open)/4, "the window stays open: delete what holds have messages back")
	})
}

// TestRejectEndsTheRequests rejects the only request of a connection, although the peer has
// more pieces. Wake works around the resulting stall.
func TestRejectEndsTheRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := newPayload(t, 8), newLibrary(t, nil)
		defer l.close()
		added := l.fetch(p)
		c := l.mustConnect(p.hash)
		go c.write(message(byte(pp.HaveAll)), message(byte(pp.Unchoke)))
		request, ok := c.await(pp.Request, testwait.Patience)
		require.True(t, ok)
		go c.write(message(append([]byte{byte(pp.Reject)}, request...)...))
		_, ok = c.await(pp.Request, time.Second)
		require.False(t, ok, "the library goes on by itself: delete Wake")
		require.True(t, Wake(added, 3))
		_, ok = c.await(pp.Request, testwait.Patience)
		require.True(t, ok)
	})
}

// TestLibraryTakesAFalseInfo offers the info dictionary of another payload.
// Package piecestore checks the hash when it opens the torrent.
func TestLibraryTakesAFalseInfo(t *testing.T) {
	p, other, l := newPayload(t, 2), newPayload(t, 3), newLibrary(t, nil)
	defer l.close()
	added := l.add(p.hash, nil, nil)
	offerInfo(t, l.mustConnect(p.hash), other.info)
	select {
	case <-added.GotInfo():
		require.NotEqual(t, p.hash, metainfo.HashBytes(added.Metainfo().InfoBytes))
	case <-time.After(testwait.Patience):
		t.Fatal("the library refuses a false info dictionary: delete the check of its hash")
	}
}

// strict is a storage that refuses a false info dictionary, as that of p2p does.
type strict struct {
	storage.ClientImpl
	info    *metainfo.Info
	refused chan struct{}
}

func (s strict) OpenTorrent(ctx context.Context, info *metainfo.Info, h metainfo.Hash) (storage.TorrentImpl, error) {
	if string(info.Pieces) != string(s.info.Pieces) {
		close(s.refused)
		return storage.TorrentImpl{}, errors.New("a false info dictionary")
	}
	return s.ClientImpl.OpenTorrent(ctx, info, h)
}

// TestFalseInfoKeepsOutTheRightOne offers a false info dictionary, which the
// storage refuses, and then the right one. Package p2p opens the torrent anew.
func TestFalseInfoKeepsOutTheRightOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, l := newPayload(t, 2), newLibrary(t, nil)
		defer l.close()
		right, err := (&metainfo.MetaInfo{InfoBytes: p.info}).UnmarshalInfo()
		require.NoError(t, err)
		s := strict{l.storage(p, false), &right, make(chan struct{})}
		added := l.add(p.hash, nil, s)
		lie := append([]byte(nil), p.info...)
		lie[len(lie)-2]++ // in the last hash
		offerInfo(t, l.mustConnect(p.hash), lie)
		<-s.refused
		honest, err := l.connect(1001, p.hash)
		require.NoError(t, err)
		offerInfo(t, honest, p.info)
		select {
		case <-added.GotInfo():
			t.Fatal("the library takes the right info dictionary: delete Swarm.reopen")
		case <-time.After(time.Second):
		}
	})
}

// offerInfo answers requests for an info dictionary of one part, until the
// connection ends.
func offerInfo(t *testing.T, c *peer, info []byte) {
	t.Helper()
	go func() {
		size := []byte("d1:md11:ut_metadatai1ee13:metadata_sizei")
		size = append(strconv.AppendInt(size, int64(len(info)), 10), "ee"...)
		if _, err := c.Write(extension(0, string(size))); err != nil {
			return
		}
		for {
			body, ok := c.await(pp.Extended, testwait.Patience)
			if !ok {
				return
			}
			if body[0] == 1 && strings.Contains(string(body), "msg_typei0e") {
				head := append(strconv.AppendInt([]byte("d8:msg_typei1e5:piecei0e10:total_sizei"), int64(len(info)), 10), "ee"...)
				_, _ = c.Write(extension(1, string(head)+string(info)))
			}
		}
	}()
}

// TestVerifyOfAClosedTorrentBlocksTheClient leaves the client locked, so nothing
// closes it. VerifyPiece says what its caller has to do.
func TestVerifyOfAClosedTorrentBlocksTheClient(t *testing.T) {
	p, l := newPayload(t, 1), newLibrary(t, nil)
	added := l.seed(p)
	piece := added.Piece(0)
	added.Drop()
	require.Error(t, piece.VerifyDataContext(t.Context()))
	free := make(chan struct{})
	go func() {
		l.client.Torrents()
		close(free)
	}()
	select {
	case <-free:
		t.Fatal("the client is not locked: VerifyPiece needs no care")
	case <-time.After(time.Second):
	}
}

// TestBanHitsEveryPeerOfAnAddress has a peer send a false piece, and another one
// connect from the same IP address. Package peers gives each peer an address of its
// own.
func TestBanHitsEveryPeerOfAnAddress(t *testing.T) {
	p, l := newPayload(t, 2), newLibrary(t, nil)
	defer l.close()
	l.fetch(p)
	liar := l.mustConnect(p.hash)
	go liar.write(message(byte(pp.HaveAll)), message(byte(pp.Unchoke)))
	request, ok := liar.await(pp.Request, testwait.Patience)
	require.True(t, ok)
	answer := p.piece(request)
	answer[len(answer)-1]++
	liar.discard()
	liar.write(answer)
	require.Eventually(t, func() bool { return len(l.client.BadPeerIPs()) > 0 }, testwait.Patience, time.Millisecond)
	_, err := l.connect(1001, p.hash)
	require.Error(t, err, "a ban hits one peer: made-up addresses may be needless")
}

// TestLibraryLacksSettings looks for settings that would replace code of this mesh.
func TestLibraryLacksSettings(t *testing.T) {
	for name, instead := range map[string]string{
		"StealRequestGrace": "it may replace the small request window",
		"SuperSeed":         "it may replace offers of single pieces",
		"Holepunch":         "it may replace Extensions",
	} {
		for _, f := range reflect.VisibleFields(reflect.TypeFor[torrent.ClientConfig]()) {
			require.NotContains(t, f.Name, name, instead)
		}
	}
}
