package uplink

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const blockSize = 16 << 10

// link is an uplink that sends one block after the other.
type link struct {
	mu   sync.Mutex
	rate float64 // bytes per second
	free time.Time
	wait time.Duration // the longest that a block took
}

// take returns when the link has sent n bytes more.
func (l *link) take(n int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.free.Before(now) {
		l.free = now
	}
	l.free = l.free.Add(time.Duration(float64(n) / l.rate * float64(time.Second)))
	l.wait = max(l.wait, time.Until(l.free))
	return l.free
}

// receiver is a peer behind an uplink, with a downlink of its own.
type receiver struct {
	up       *link
	down     link
	mu       sync.Mutex
	got      []Block // needs mu
	rejected []Block
	longest  int // the most blocks in one turn
	err      error
}

func (r *receiver) Send(blocks []Block) error {
	size := 0
	for _, b := range blocks {
		size += b.Length
	}
	sent := r.up.take(size)
	if received := r.down.take(size); received.After(sent) {
		sent = received
	}
	time.Sleep(time.Until(sent))
	r.mu.Lock()
	r.got = append(r.got, blocks...)
	r.longest = max(r.longest, len(blocks))
	r.mu.Unlock()
	return r.err
}

// blocks returns what the peer has received.
func (r *receiver) blocks() []Block {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.got)
}

func (r *receiver) Reject(b []Block) error {
	r.rejected = append(r.rejected, b...)
	return r.err
}

// block returns the nth block of a payload.
func block(n int) Block { return Block{Piece: n / 8, Offset: n % 8 * blockSize, Length: blockSize} }

// serve has peers request blocks from one uplink, all at once, and returns how long it
// takes until each has them. The rates are in bytes per second.
func serve(t *testing.T, peers, blocks int, up, down float64) (took time.Duration, l *link) {
	t.Helper()
	var q Queue
	l = &link{rate: up}
	all := make([]*receiver, peers)
	for i := range all {
		all[i] = &receiver{up: l, down: link{rate: down}}
		p := q.Join(all[i])
		for n := range blocks {
			require.NoError(t, p.Request(block(n)))
		}
	}
	start := time.Now()
	for _, r := range all {
		for len(r.blocks()) < blocks {
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(t, block(blocks-1), r.blocks()[blocks-1], "in their order")
	}
	return time.Since(start), l
}

// A narrow uplink is never idle, and no message waits long in it.
func TestNarrowUplink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peers, blocks, up = 30, 50, 250_000
		took, l := serve(t, peers, blocks, up, 10*up)
		ideal := float64(peers*blocks*blockSize) / up
		require.InEpsilon(t, ideal, took.Seconds(), 0.01)
		require.LessOrEqual(t, l.wait.Seconds(), 2.0*minWindow*blockSize/up, "with twice the window during a trial")
	})
}

// Peers with narrow downlinks receive at the same time, not one after the other.
func TestNarrowDownlinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peers, blocks, down = 30, 200, 30_000
		took, _ := serve(t, peers, blocks, 100*down, down)
		require.InEpsilon(t, float64(blocks*blockSize)/down, took.Seconds(), 0.25)
	})
}

// A peer that takes nothing does not keep the others waiting.
func TestPeerThatTakesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		l := &link{rate: 250_000}
		for range 2 * minWindow {
			stuck := q.Join(&receiver{up: l, down: link{rate: 1}})
			require.NoError(t, stuck.Request(block(0)))
		}
		r := &receiver{up: l, down: link{rate: 250_000}}
		p := q.Join(r)
		for n := range 100 {
			require.NoError(t, p.Request(block(n)))
		}
		time.Sleep(2*maxPatience + 10*time.Second)
		synctest.Wait()
		require.Len(t, r.blocks(), 100)
		time.Sleep(2 * blockSize * time.Second) // so that no goroutine stays behind
	})
}

// A trial ends although nobody waits while it lasts: otherwise the larger window stays,
// and requests wait in a narrow uplink behind as many blocks as there are peers.
func TestTrialEnds(t *testing.T) {
	const rate = 10 // blocks per second
	now := time.Now()
	w := window{rate: rate, trial: doubled}
	require.Equal(t, 2*minWindow, w.size())
	for range 2 * minSent {
		p := w.enter(now)
		now = now.Add(time.Second / rate)
		w.leave(p, now, false)
	}
	require.Equal(t, minWindow, w.size())
}

// Blocks that share the link are slow, not late.
func TestLateBlocks(t *testing.T) {
	now := time.Now()
	w := window{rate: 10}
	for range 4 * minWindow {
		w.enter(now)
	}
	now = now.Add(2 * minWindow * time.Second / 10)
	require.False(t, w.hasRoom(now))
	require.True(t, w.hasRoom(now.Add(maxPatience)))
}

func TestCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		r := &receiver{up: &link{rate: 100_000}, down: link{rate: 100_000}}
		p := q.Join(r)
		for n := range 4 {
			require.NoError(t, p.Request(block(n)))
		}
		require.ErrorIs(t, p.Request(block(2)), ErrTooMany, "the same again")
		synctest.Wait()
		p.Cancel(block(0)) // on its way
		p.Cancel(block(2))
		p.Cancel(block(9)) // was not requested
		time.Sleep(time.Second)
		synctest.Wait()
		require.Equal(t, []Block{block(0), block(1), block(3)}, r.blocks())
		require.Equal(t, []Block{block(2)}, r.rejected)
	})
}

func TestRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		r := &receiver{up: &link{rate: 1e6}, down: link{rate: 1e6}, err: errors.New("closed")}
		p := q.Join(r)
		n := 0
		for p.Request(block(n)) == nil {
			n++
		}
		require.LessOrEqual(t, n, maxRequests+1)
		time.Sleep(time.Second)
		synctest.Wait()
		require.Len(t, r.blocks(), 1, "nothing more goes to a peer that has failed")
		p.Leave()
		require.NoError(t, p.Request(block(0)))
		synctest.Wait()
		require.Len(t, r.blocks(), 1, "nor to one that has left")
	})
}

// Long turns would keep other peers waiting on a slow link, and exceed a rate limit for a moment.
func TestOnlyAFastLinkHasLongTurns(t *testing.T) {
	for name, c := range map[string]struct {
		requests int
		rate     float64
		turn     int
	}{
		"fast":         {2 * fastRequests, 100e6, longestTurn},
		"slow uplink":  {2 * fastRequests, 1e6, 1},
		"few requests": {fastRequests / 2, 100e6, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var q Queue
			r := &receiver{up: &link{rate: c.rate}, down: link{rate: c.rate}}
			p := q.Join(r)
			for n := range c.requests {
				require.NoError(t, p.Request(block(n)))
			}
			for len(r.blocks()) < c.requests {
				time.Sleep(time.Second)
			}
			require.Equal(t, c.turn, r.longest, name)
		})
	}
}
