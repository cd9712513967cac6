package plan

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const shopTick = 100 * time.Millisecond

// shop is a site whose link carries one piece at a time. A message between its machines and its answer
// take one tick.
type shop struct {
	elapsed  time.Duration
	pieces   int
	perPiece time.Duration // time that a piece takes on the link
	machines map[string]*Division
	link     []transit
	crossed  int
	busy     string // a machine whose messages wait, in both directions
}

type transit struct {
	to    string
	piece int
}

func newShop(pieces int, ids ...string) *shop {
	s := &shop{pieces: pieces, perPiece: shopTick, machines: map[string]*Division{}}
	for _, id := range ids {
		s.join(id)
	}
	return s
}

func (s *shop) join(id string) *Division {
	d := NewDivision(id, s.pieces, func(int) bool { return false })
	d.now = func() time.Time { return time.Unix(1, 0).Add(s.elapsed) }
	d.Add("node", d.order...)
	for other, o := range s.machines {
		o.Join(id)
		o.HandshakeDone(id, true)
		d.Join(other)
		d.HandshakeDone(other, true)
		d.NeighbourHas(other, slices.DeleteFunc(slices.Clone(d.order), o.isMissing)...)
	}
	s.machines[id] = d
	return d
}

func (s *shop) step(ticks int) {
	for range ticks {
		s.elapsed += shopTick
		for id, d := range s.machines {
			for _, r := range d.Next() {
				s.link = append(s.link, transit{id, r.Piece})
			}
			d.RecordDelivery("node")
		}
		s.exchange() // claims
		s.exchange() // confirmations
		s.link = slices.DeleteFunc(s.link, func(p transit) bool { return s.machines[p.to] == nil })
		if len(s.link) > 0 && s.elapsed%s.perPiece == 0 {
			for _, d := range s.machines {
				d.Has(s.link[0].piece)
			}
			s.link, s.crossed = s.link[1:], s.crossed+1
		}
	}
}

func (s *shop) exchange() {
	for id, d := range s.machines {
		for other, o := range s.machines {
			if id != s.busy && other != s.busy {
				o.HandleMessage(id, d.NextMessage(other))
			}
		}
	}
}

// finish requires that all machines get all pieces, each once, and at most delay later than the
// link allows.
func (s *shop) finish(t *testing.T, delay time.Duration) {
	t.Helper()
	s.step(int((time.Duration(s.pieces)*s.perPiece + delay - s.elapsed) / shopTick))
	for id, d := range s.machines {
		require.NotContains(t, d.have, false, id)
	}
	require.Equal(t, s.pieces, s.crossed+len(s.link))
}

func TestEachPieceEntersTheSiteOnce(t *testing.T) {
	for name, c := range map[string]struct {
		machines, pieces int
		perPiece         time.Duration
	}{
		"alone":                     {1, 50, shopTick},
		"a shop":                    {4, 200, shopTick},
		"one piece":                 {8, 1, shopTick},
		"more machines than pieces": {30, 20, shopTick},
		"a link of 256 kbit/s":      {4, 30, 4 * time.Second},
		"a link of 96 kbit/s":       {3, 24, 11 * time.Second},
		"twenty at 256 kbit/s":      {20, 30, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(c.pieces)
			s.perPiece = c.perPiece
			for i := range c.machines {
				s.join(fmt.Sprint("m", i))
			}
			s.finish(t, time.Second)
		})
	}
}

func TestABusyMachineFetchesNoPieceTwice(t *testing.T) {
	const pause = 2 * time.Second
	s := newShop(48, "a", "b", "c")
	s.step(10)
	s.busy = "a"
	s.step(int(pause / shopTick))
	s.busy = ""
	s.finish(t, pause)
}

func TestANeighbourOfAnOldVersionIsAwaitedOnlyOnce(t *testing.T) {
	s := newShop(20)
	d := s.join("a")
	d.Join("old")
	d.HandshakeDone("old", true)
	s.finish(t, confirmTime+time.Second)
}

func TestANewcomerWaitsForEachNeighbour(t *testing.T) {
	const wait = 3 * time.Second
	for name, answer := range map[string]func(*shop, *Division){
		"it connects":          func(s *shop, _ *Division) { s.join("slow") },
		"it lacks the payload": func(_ *shop, d *Division) { d.Join("slow"); d.Leave("slow") },
		"it is switched off":   func(s *shop, _ *Division) { s.elapsed += wait },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(60, "quick")
			d := s.join("new")
			d.Expect(wait, "quick", "slow")
			s.step(10)
			require.Empty(t, d.claims)
			require.Positive(t, s.crossed, "the others keep the link busy")

			answer(s, d)
			s.step(1)
			require.NotEmpty(t, d.claims)
		})
	}
}

func TestClaimsAreRepeatedWhenOneOfTwoConnectionsCloses(t *testing.T) {
	s := newShop(20, "a", "b")
	a := s.machines["a"]
	a.Join("b")
	a.Next()
	lost := a.NextMessage("b")
	require.NotEmpty(t, lost)
	a.Leave("b")
	require.Len(t, a.NextMessage("b"), len(lost))
}

func TestNeighboursTakeOverFromADeadMachine(t *testing.T) {
	s := newShop(60, "a", "b", "c")
	s.step(20)
	delete(s.machines, "a")
	for _, d := range s.machines {
		d.Leave("a")
	}
	s.finish(t, time.Second)
}

// The connections of a machine that has lost power stay open for a while.
func TestNeighboursTakeOverFromASilentMachine(t *testing.T) {
	s := newShop(60, "a", "b", "c")
	s.step(20)
	delete(s.machines, "a")
	s.finish(t, minLate)
}

func TestAnOutageMakesNoNeighbourLate(t *testing.T) {
	s := newShop(1, "a")
	s.perPiece = 1000 * time.Hour
	s.step(1)
	a, b := s.machines["a"], s.join("b")
	s.step(2)
	a.Remove("node")
	b.Remove("node")
	s.link = nil
	s.elapsed += 24 * time.Hour
	a.Add("node", 0)
	s.step(3)
	b.Add("node", 0)
	s.step(10)
	require.Equal(t, []transit{{"a", 0}}, s.link)
}

// Without a node in the region, only one machine may fetch from another region.
func TestOneMachineFetchesForAllIfTheOthersCannot(t *testing.T) {
	s := newShop(100, "a", "b", "c")
	s.machines["b"].Remove("node")
	s.machines["c"].Remove("node")
	s.step(2)
	require.True(t, s.machines["b"].Awaits())
	s.finish(t, time.Second)
	require.False(t, s.machines["b"].Awaits())
}

func TestALateMachineFetchesNothingFromOutside(t *testing.T) {
	s := newShop(50, "a", "b")
	s.finish(t, time.Second)
	late := s.join("late")
	for range 15 { // blocks keep coming
		late.NeighbourSent()
		s.step(10)
	}
	require.Equal(t, s.pieces, s.crossed)
	s.step(int(owedTime / shopTick))
	require.Greater(t, s.crossed, s.pieces, "neighbours that have pieces do not send them")
}

func TestALateMachineWaitsForNeighboursToReturn(t *testing.T) {
	s := newShop(50, "a")
	s.finish(t, time.Second)
	late := s.join("late")
	late.Leave("a")
	require.Empty(t, late.Next())
	s.elapsed += returnTime
	require.NotEmpty(t, late.Next())
}

func TestANewcomerWaitsForItsNeighbours(t *testing.T) {
	s := newShop(10)
	d := s.join("a")
	require.False(t, d.Active(), "a machine alone behind its link")
	d.Expect(time.Second)
	require.Empty(t, d.Next())
	require.Equal(t, -1, d.Take("https"))
	s.elapsed += time.Second
	require.Len(t, d.Next(), minWindow, "nobody came")
}

func TestWhatTheFirstMachineHasBegunIsNotFetchedAgain(t *testing.T) {
	s := newShop(1)
	s.join("first").MarkFetching("node", 0)
	second := s.join("second")
	s.step(10)
	require.Zero(t, s.crossed)
	require.Equal(t, -1, second.Take("https"))
}

func TestFallbackTakesOnlyLatePiecesFromTheSwarm(t *testing.T) {
	s := newShop(1)
	d := s.join("a")
	require.Len(t, d.Next(), 1)
	require.Equal(t, -1, d.Take("https"))
	s.elapsed += firstLate + 1
	require.False(t, d.Awaits())
	require.Equal(t, 0, d.Take("https"))
}

func TestFallbackLeavesBegunPiecesToTheNextConnection(t *testing.T) {
	d := newShop(10).join("a")
	begun := d.Next()
	d.Remove("node")
	require.NotContains(t, begun, Release{"node", d.Take("https")})
}

func TestPiecesOfAClosedConnectionAreReleasedToAnother(t *testing.T) {
	d := NewDivision("a", 2, func(i int) bool { return i == 1 })
	d.Add("node-1", 0, 1, 2, -1)
	require.Equal(t, []Release{{"node-1", 0}}, d.Next())
	d.Remove("node-1")
	d.Add("node-2", 0)
	require.Equal(t, []Release{{"node-2", 0}}, d.Next())
}

// Whatever a neighbour claims, and however often, the pieces eventually arrive.
func FuzzNews(f *testing.F) {
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 1, 1})
	f.Add([]byte{255, 255, 255, 255, 2})
	f.Add([]byte{0, 0, 0, 0, 1, 0, 0, 0, 1, 2, 0, 0, 0, 9, 3})
	f.Fuzz(func(t *testing.T, message []byte) {
		s := newShop(2)
		d := s.join("a")
		d.Join("b")
		d.HandshakeDone("b", true)
		for range slowFactor + 1 {
			d.HandleMessage("b", message)
			s.step(5 + int(confirmTime/shopTick))
			s.elapsed += firstLate
		}
		require.Equal(t, 2, s.crossed)
	})
}
