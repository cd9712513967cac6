package missing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/nodes"
)

// rig is the board of node "n2", which lacks one payload.
type rig struct {
	*board
	now  time.Time
	file *wanted
}

func newRig() *rig {
	r := &rig{board: newBoard("n2"), now: time.Now()}
	r.patience = leastPatience
	k := kept{File: File{Content: api.Content{SHA256: "aa", Size: 1}, InfoHash: "bb", Artifact: "app", Version: "1"}, targets: []string{"app/1"}}
	r.add(k, true, r.now)
	r.file = r.files["bb"]
	return r
}

// compare is an exchange in which another node has a supply.
func (r *rig) compare(other string, has supply) {
	r.merge(r.question(), replies{began: r.now, complete: true, byNode: []nodes.Answer[reply]{{ID: other, Value: reply{"bb": has}}}})
}

func (r *rig) offers(agent string, metered bool) { r.offer(agent, []string{"bb"}, metered, r.now) }

// asks is a poll, and reports whether its answer asks for the file.
func (r *rig) asks(agent string) bool {
	hasTurn, _ := r.polled(agent, r.now.Add(time.Hour), r.now)
	return hasTurn
}

func (r *rig) pass(d time.Duration) {
	r.now = r.now.Add(d)
	r.sweep(func(*wanted) bool { return true }, r.now)
}

func TestMachinesAreAskedOnlyIfNoNodeHasTheFile(t *testing.T) {
	r := newRig()
	r.merge(r.question(), replies{began: r.now})
	require.Zero(t, r.search, "a living node has not answered")
	r.merge(r.question(), replies{began: r.now, complete: true, absent: true})
	require.Zero(t, r.search, "a node may be restarting")
	r.pass(absentTime)
	r.merge(r.question(), replies{began: r.now, complete: true, absent: true})
	require.NotZero(t, r.search)
	require.Equal(t, map[string][]string{"app/1": {"bb"}}, r.list().Keys)

	r.offers("a", false)
	r.compare("n1", atNode)
	r.pass(time.Second)
	require.Zero(t, r.search)
	require.False(t, r.asks("a"))
}

func TestOneMachineAtATimeBringsAFile(t *testing.T) {
	r := newRig()
	r.compare("n1", noSupply)
	r.pass(time.Second)
	r.offers("a", false)
	r.offers("b", false)
	require.False(t, r.asks("a"), "the other nodes have not heard of the offer")
	r.compare("n1", freeOffer)
	require.False(t, r.asks("a"), "of two nodes with offers, the first goes ahead")
	r.compare("n3", arriving)
	require.False(t, r.asks("a"))
	r.compare("n3", freeOffer)
	require.True(t, r.asks("a"))
	require.False(t, r.asks("b"))

	for range 10 {
		r.pass(turnPatience)
		r.progressed(r.now)
		require.True(t, r.asks("a"), "a slow link keeps its turn")
		require.False(t, r.asks("b"))
	}
	r.pass(turnPatience + time.Second)
	require.False(t, r.asks("a"), "nothing arrives")
	require.True(t, r.asks("b"))
}

func TestMeteredMachineIsAskedLast(t *testing.T) {
	r := newRig()
	r.compare("n3", noSupply)
	r.offers("ship", true)
	r.compare("n3", noSupply)
	require.False(t, r.asks("ship"), "other machines have not polled yet")
	r.pass(r.patience)
	r.compare("n3", freeOffer)
	require.False(t, r.asks("ship"), "a machine of another node has the file")
	r.offers("shop", false)
	r.compare("n3", noSupply)
	for range maxStrikes {
		require.False(t, r.asks("ship"))
		require.True(t, r.asks("shop"))
		r.pass(turnPatience + time.Second)
		r.pass(r.patience + time.Second)
	}
	r.offers("shop", false)
	require.False(t, r.asks("shop"), "it only claims to have the file")
	require.True(t, r.asks("ship"))
}

func TestFileIsLostWhenItsLastHolderHasGone(t *testing.T) {
	r := newRig()
	r.compare("n1", noSupply)
	require.False(t, r.lost(r.file, r.now), "machines have not polled yet")
	r.offers("a", true)
	r.polled("a", r.now.Add(time.Hour), r.now)
	r.pass(time.Hour)
	require.False(t, r.lost(r.file, r.now))
	before := r.search
	r.pass(time.Second)
	require.True(t, r.lost(r.file, r.now))
	require.NotEqual(t, before, r.search, "it offers the file again when it is back")
}

func TestOnlyAMachineWithoutProgressNeedsALostFile(t *testing.T) {
	r := newRig()
	r.compare("n1", noSupply)
	r.pass(r.patience)
	for left := int64(100); left > 90; left-- {
		r.asked("a", r.file, left, r.now)
		r.pass(stuckTime)
		require.Empty(t, r.awaitedAndLost(r.now), "a neighbour sends it")
	}
	r.asked("a", r.file, 91, r.now)
	require.Len(t, r.awaitedAndLost(r.now), 1)
	r.pass(waiterLife + time.Second)
	require.Empty(t, r.awaitedAndLost(r.now))
}

func TestNodeThatCannotKeepAFileLetsAnotherGoAhead(t *testing.T) {
	full, other := newRig(), newRig()
	other.self = "n3"
	full.compare("n3", noSupply)
	full.offers("a", false)
	full.file.unkept = true
	require.Equal(t, "n2", full.blockedAt(full.file))

	other.compare("n2", full.supplyHere(full.file))
	other.offers("ship", true)
	other.pass(other.patience)
	other.compare("n2", full.supplyHere(full.file))
	require.False(t, other.asks("ship"), "a machine without a meter has the file")
	require.Equal(t, "n2", other.blockedAt(other.file))

	other.offers("shop", false)
	other.compare("n2", full.supplyHere(full.file))
	require.True(t, other.asks("shop"))
	full.compare("n3", other.supplyHere(other.file))
	require.Empty(t, full.blockedAt(full.file))
}

func TestMachineGoesToTheSourceIfItsNodeCannotKeepTheFile(t *testing.T) {
	r := newRig()
	r.file.gone = false
	r.compare("n3", noSupply)
	r.offers("a", false)
	waits := func() bool {
		coming, _ := r.prospect(r.file, false, r.now)
		return coming
	}
	require.True(t, waits())
	r.file.unkept = true
	require.False(t, waits())
	r.file.gone = true
	require.True(t, waits(), "there is no other way")
}
