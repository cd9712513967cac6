package workaround

import (
	"bytes"
	"expvar"
	"testing"
	"time"

	pp "github.com/anacrolix/torrent/peer_protocol"
	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// TestLibraryCountsWhatPeersName shows counters that any peer can add, and that
// stay for as long as the process runs. Guard and TrimHandshake answer this.
func TestLibraryCountsWhatPeersName(t *testing.T) {
	p, l := newPayload(t, 1), newLibrary(t, nil)
	l.seed(p)
	c := l.mustConnect(p.hash)
	c.discard()
	c.write(extension(0, "d1:md14:name-of-a-peeri9eee"), numbers(pp.Request, 0, 0, 12345))
	counted := func(counters expvar.Var, key string) func() bool {
		return func() bool { return bytes.Contains([]byte(counters.String()), []byte(key)) }
	}
	require.Eventually(t, counted(expvar.Get("torrent"), "name-of-a-peer"), testwait.Patience, time.Millisecond,
		"names of extensions are not counted any more: delete that part of TrimHandshake")
	require.Eventually(t, counted(expvar.Get("requestedChunkLengths"), "12345"), testwait.Patience, time.Millisecond,
		"lengths are not counted any more: that is no reason for Inbound to take requests")
}

// TestLibraryAnswersPeersThatDoNotRead has a peer send requests and read nothing.
// The library takes all of them and keeps an answer to each. Guard and Inbound
// answer this.
func TestLibraryAnswersPeersThatDoNotRead(t *testing.T) {
	block := numbers(pp.Request, 0, 0, blockSize)
	for name, request := range map[string][]byte{
		"blocks": append(block, numbers(pp.Cancel, 0, 0, blockSize)...),
		"info":   extension(1, "d8:msg_typei0e5:piecei0ee"),
	} {
		t.Run(name, func(t *testing.T) {
			p, l := newPayload(t, 1), newLibrary(t, nil)
			l.seed(p)
			c := l.mustConnect(p.hash)
			c.write(extension(0, "d1:md11:ut_metadatai1eee"))
			for range 1 << 15 / 100 {
				require.NoError(t, c.SetWriteDeadline(time.Now().Add(testwait.Patience)))
				_, err := c.Write(bytes.Repeat(request, 100))
				require.NoError(t, err, "the library stops reading from such a peer: delete the bound")
			}
		})
	}
}
