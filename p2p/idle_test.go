package p2p_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/p2p"
	"redflag/p2p/p2ptest"
)

// infoSource is an HTTPS source that has only the info dictionary of a payload.
type infoSource []byte

func (s infoSource) Info(context.Context, string, int64) ([]byte, error) { return s, nil }

func (infoSource) Range(context.Context, string, int64, []byte) error {
	return errors.New("there is no payload")
}

// TestRejectDoesNotEndADownload has one peer with the payload, which rejects the first
// request. The peer has already announced all pieces, so it sends nothing that would make the library
// request from it again.
func TestRejectDoesNotEndADownload(t *testing.T) {
	t.Parallel()
	w := p2ptest.NewWorld(t)
	want := content(t, 512<<10)
	torrent := p2ptest.MakeTorrent(t, want)
	go greeting(w.Listen(agent(9), torrent.InfoHash), "agent-9", torrent.InfoHash, 0, func(c net.Conn, hello []byte) {
		if _, err := c.Write(append(hello, 0, 0, 0, 1, 1)); err == nil { // unchoke
			serveAllButFirst(c, want, torrent.PieceLength)
		}
	})
	m := w.Join(agent(1), p2ptest.Options{})
	spec := m.Spec(torrent)
	spec.Fallback = &p2p.Fallback{
		Source: infoSource(torrent.Info),
		Limits: func() (time.Duration, api.Rate) { return time.Millisecond, api.Unlimited },
	}
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Patience)
	defer cancel()
	_, err := m.Fetch(ctx, spec, nil)
	require.NoError(t, err)
	requirePayload(t, m, torrent, want)
}

// serveAllButFirst rejects the first request on a connection and answers the others.
func serveAllButFirst(c net.Conn, content []byte, pieceLength int64) {
	for rejected := false; ; {
		var size [4]byte
		if _, err := io.ReadFull(c, size[:]); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(c, body); err != nil {
			return
		}
		if len(body) != 13 || body[0] != 6 { // not a request
			continue
		}
		piece, begin, length := binary.BigEndian.Uint32(body[1:]), binary.BigEndian.Uint32(body[5:]), binary.BigEndian.Uint32(body[9:])
		at := int64(piece)*pieceLength + int64(begin)
		answer := slices.Concat(binary.BigEndian.AppendUint32(nil, 9+length), []byte{7}, body[1:9], content[at:at+int64(length)])
		if !rejected {
			rejected = true
			answer = slices.Concat(size[:], []byte{16}, body[1:])
		}
		if _, err := c.Write(answer); err != nil {
			return
		}
	}
}
