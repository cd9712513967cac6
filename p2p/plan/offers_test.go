package plan

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// taker is a Receiver that lists its offers.
type taker struct{ offered []int }

func (t *taker) Offer(piece int) { t.offered = append(t.offered, piece) }

func TestPlanGivesEachPieceOnce(t *testing.T) {
	const pieces, agents, length = 64, 8, 256 << 10
	p := NewOffers(pieces, length)
	var takers [agents]taker
	for i := range takers {
		p.Join(fmt.Sprint(i), &takers[i])
		p.Has(fmt.Sprint(i))
	}
	// Each agent fetches its offers, and then the next agent has them too.
	sent := map[int]int{}
	total := int64(0)
	for start, done := time.Now(), false; !done; {
		p.Tick(start, total*length) // no time passes, so no agent is isolated
		done = true
		for i := range takers {
			for _, piece := range takers[i].offered {
				sent[piece]++
				total++
				done = false
				takers[i].offered = takers[i].offered[1:]
				p.Has(fmt.Sprint(i), piece)
				p.Has(fmt.Sprint((i+1)%agents), piece)
			}
		}
	}
	require.Len(t, sent, pieces, "every piece goes out")
	twice := 0
	for _, n := range sent {
		twice += n - 1
	}
	require.LessOrEqual(t, twice, pieces/3, "few go out again")
}

func TestPlanLooksAfterTheStarved(t *testing.T) {
	p := NewOffers(100, 256<<10)
	p.repeating = true // and all repeats are used up
	p.sentAtRepeat = -100 << 20
	slow, alone := &taker{}, &taker{}
	p.Join("slow", slow)
	p.Has("slow")
	require.Len(t, slow.offered, minSlots)
	p.HasAll("slow")
	p.Join("alone", alone)
	p.Has("alone")
	require.Empty(t, alone.offered, "others have every piece")
	p.Tick(time.Now(), 0)
	require.Empty(t, alone.offered, "they get their time")
	p.Tick(time.Now().Add(isolationTimeout+time.Second), 0)
	require.Len(t, alone.offered, isolatedOffers, "but nobody is left out")
	for i := 0; i < len(alone.offered); i++ {
		p.Has("alone", alone.offered[i])
	}
	require.Len(t, alone.offered, 100, "who is alone gets everything, without another wait")
}

// With a slow uplink most agents wait for their first piece, and are not
// isolated.
func TestPlanGivesTimeForAFirstPiece(t *testing.T) {
	const agents, length = 8, 256 << 10
	p := NewOffers(100, length)
	var takers [agents]taker
	for i := range takers {
		p.Join(fmt.Sprint(i), &takers[i])
		p.Has(fmt.Sprint(i))
	}
	now := time.Now()
	p.Tick(now, 0)
	p.Tick(now.Add(2*time.Second), length) // half a piece per second: 16 s for all
	p.Tick(now.Add(10*time.Second), 5*length)
	for _, a := range p.order {
		require.False(t, a.isolated)
	}
	p.Tick(now.Add(22*time.Second), 11*length)
	alone := 0
	for _, a := range p.order {
		if a.isolated {
			alone++
		}
	}
	require.Positive(t, alone, "but nobody waits for ever")
}

// The number of repeats grows with the progress of the swarm, and they go to the
// slowest agent.
func TestPlanHelpsTheHindmost(t *testing.T) {
	const pieces, length = 100, 256 << 10
	p := NewOffers(pieces, length)
	first, last := &taker{}, &taker{}
	p.Join("first", first)
	p.Join("last", last)
	for i := range pieces { // each was offered once, and no offer is open
		p.offerCount[i] = 1
	}
	p.agents["last"].unshared[99] = true // it has more to do than the other
	p.Has("first", 0)
	require.Len(t, last.offered, 1, "not as many as there are slots")
	require.Empty(t, first.offered, "who is ahead waits")
	for i := 1; i < 40; i++ {
		p.Has("first", i)
	}
	require.Len(t, last.offered, minOpenOffers, "more as the payload spreads")
}

func TestPlanSendsWhatIsSmallAtOnce(t *testing.T) {
	const length = 16 << 10
	p := NewOffers(1, length)
	now, sent := time.Now(), int64(0) // no time passes, so no agent is isolated
	for range 10 {                    // agents that join again and again
		var takers [3]taker
		for i := range takers {
			p.Join(fmt.Sprint(i), &takers[i])
			p.Has(fmt.Sprint(i))
		}
		for i := range takers {
			require.Equal(t, []int{0}, takers[i].offered, "agent %d waits for nobody", i)
			p.Has(fmt.Sprint(i), 0)
			sent += length
			p.Tick(now, sent)
		}
		for i := range takers {
			p.Leave(fmt.Sprint(i), &takers[i])
		}
	}
}

func TestPlanForgetsACopyThatLeft(t *testing.T) {
	p := NewOffers(1, 4<<20)
	var a, b, c taker
	for id, to := range map[string]*taker{"a": &a, "b": &b, "c": &c} {
		p.Join(id, to)
		p.Has(id)
	}
	p.agents["a"].offered[0], p.agents["b"].offered[0], p.offerCount[0] = true, true, 2
	p.Has("c", 0)
	p.Leave("c", &c)
	require.Equal(t, 2, p.offerCount[0], "it is on its way to two")
	p.Leave("a", &a)
	p.Leave("b", &b)
	require.Zero(t, p.offerCount[0])
}

func TestPlanTrustsThatPeersGive(t *testing.T) {
	p := NewOffers(100, 256<<10)
	p.repeating = true // and all repeats are used up
	p.sentAtRepeat = -100 << 20
	first, second := &taker{}, &taker{}
	p.Join("first", first)
	p.HasAll("first")
	p.Join("second", second)
	p.Has("second")
	p.Tick(time.Now().Add(2*isolationTimeout), 0)
	offered := len(second.offered)
	require.Positive(t, offered)
	p.Has("second", lacked(second.offered))
	for _, piece := range second.offered {
		p.Has("second", piece)
	}
	require.Len(t, second.offered, offered, "a piece came from a peer: no more from the node")

	p.Leave("first", first)
	p.Has("second", lacked(second.offered))
	require.Greater(t, len(second.offered), offered, "what went with an agent is new again")
}

// lacked returns a piece that was not offered.
func lacked(offered []int) int {
	for i := 0; ; i++ {
		if !slices.Contains(offered, i) {
			return i
		}
	}
}

// An offer takes two round trips, so a fixed number of them would leave a long link idle.
func TestOffersGrowWithALongLink(t *testing.T) {
	const roundTrip = 700 * time.Millisecond
	now := time.Unix(1, 0)
	p := NewOffers(1000, 128<<10)
	p.Simulate(func() time.Time { return now }, func(int) int { return 0 })
	var ship taker
	p.Join("ship", &ship)
	p.SetRoundTrip("ship", roundTrip)
	p.Has("ship")
	for range 3 {
		now = now.Add(2 * roundTrip)
		arrived := ship.offered
		ship.offered = nil
		p.Has("ship", arrived...)
		require.Greater(t, len(ship.offered), len(arrived)*3/2)
	}
}
