package state

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// The level of a cluster is the lowest that any node knows, and it never falls.
func TestLevels(t *testing.T) {
	r := newRig(t)
	put := func(id string) PutNode {
		return PutNode{
			Node:    api.Node{ID: id, Region: "eu", MeshAddr: id + ":7420", KeyID: nodeKeys[id].id},
			TokenID: "t1", TokenSecretHash: digest("t1"),
		}
	}
	r.must(token("t1", api.TokenNode, 9, nil), put("n1"), put("n2"))
	r.must(announce("n1", Floor), announce("n2", Floor), announce("n1", Level))
	require.Equal(t, Floor, r.Level(), "n2 runs the last release")
	r.must(announce("n2", Level))
	require.Equal(t, Level, r.Level())
	r.refuses(api.CodeConflict, announce("n2", Floor))
	r.must(put("n3"))
	require.Equal(t, Level, r.Level(), "it never falls")
	require.Equal(t, 0, r.LevelOfNode("n3"))
	r.refuses(api.CodeConflict, announce("n3", Floor-1))

	// A version that knows less than the cluster uses stops when the level rises,
	// and cannot open such a state.
	next := func(id string) Announce { return announce(id, Level+1) }
	r.must(next("n1"), next("n2"))
	for name, forged := range map[string]Announce{
		"unsigned":           {NodeID: "n3", Level: Level + 1},
		"of another node":    {NodeID: "n3", Level: Level + 1, PublicKey: next("n1").PublicKey, Signature: next("n1").Signature},
		"for another level":  {NodeID: "n3", Level: 1 << 20, PublicKey: next("n3").PublicKey, Signature: next("n3").Signature},
		"of a node that was": {NodeID: "n9", Level: Level + 1, PublicKey: next("n1").PublicKey, Signature: next("n1").Signature},
	} {
		require.Equal(t, api.CodeDenied, api.CodeOf(r.apply(forged).Err()), name)
	}
	require.Equal(t, Level, r.Level(), "a stolen leader cannot stop the others")
	r.index++
	entry, err := EncodeEntry(TypeAnnounce, r.now, next("n3"))
	require.NoError(t, err)
	_, err = r.Apply(Entry{r.index, entry})
	require.ErrorIs(t, err, ErrCorrupt)
	newer := newRig(t)
	b, err := marshal(levelsRow{Level: Level + 1})
	require.NoError(t, err)
	require.NoError(t, newer.db.Set(keyLevels, b, pebble.NoSync))
	require.ErrorContains(t, newer.load(), "run the version that the other nodes run")

	// A node with an old version holds the level down only until it is removed.
	r = newRig(t)
	r.must(token("t1", api.TokenNode, 9, nil), put("n1"), put("n2"), announce("n1", Level), announce("n2", Floor))
	require.Equal(t, Floor, r.Level())
	r.must(RemoveNode{ID: "n2"})
	require.Equal(t, Level, r.Level())
}

func TestNewClusterBeginsAtItsLevel(t *testing.T) {
	r := newRig(t)
	r.must(InitCluster{ClusterID: "c1", FounderKey: bob.Public(), Level: Level}, firstNode)
	require.Equal(t, Level, r.Level())
	r.refuses(api.CodeConflict, announce("n1", Floor))
}

// A node that would apply old entries with today's rules stops instead.
func TestNothingIsAppliedBelowTheFloor(t *testing.T) {
	joining := newRig(t)
	joining.must(firstNode)
	_, err := joining.Apply(Entry{joining.index + 1, mustEncode(t, announce("n1", Floor-1))})
	require.ErrorIs(t, err, ErrBelowFloor)
	require.Equal(t, joining.index, joining.Applied())

	old := stored(t, "stopped-site")
	before := old.hash()
	_, err = old.Apply(Entry{old.index + 1, mustEncode(t, Tick{})})
	require.ErrorIs(t, err, ErrBelowFloor)
	require.Equal(t, before, old.hash())
}

// newerTick is an entry that the last release does not know.
type newerTick struct{ Tick }

func (newerTick) level() int { return Level }

func TestNewEntriesWaitForTheLastNode(t *testing.T) {
	r := newRig(t)
	r.must(firstNode, announce("n1", Floor))
	require.False(t, r.IsTooNew(mustEncode(t, Tick{})))
	changes := []body{newerTick{}, signed{change: newerTick{}}, batch{Tick{}, newerTick{}}}
	for _, change := range changes {
		require.True(t, r.IsTooNewChange(change), "%T", change)
	}
	r.must(announce("n1", Level))
	for _, change := range changes {
		require.False(t, r.IsTooNewChange(change), "%T", change)
	}
}
