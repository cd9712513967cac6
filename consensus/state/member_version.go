package state

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"redflag/api"
)

// Announce records the newest entry level that a node knows. The level of the
// cluster rises to the lowest level that all nodes know, and never falls. A node
// that does not know the current level is refused and must be upgraded.
type Announce struct {
	NodeID string `cbor:"1,keyasint"`
	Level  int    `cbor:"2,keyasint"`
	// PublicKey (PKIX DER) and Signature prove that the node itself announced the level; see LevelClaim.
	PublicKey []byte `cbor:"3,keyasint,omitempty"`
	Signature []byte `cbor:"4,keyasint,omitempty"`
}

// LevelUnproven is the highest level that a node can announce without a signature, because versions
// at that level cannot sign. A node stops when the cluster uses a level that it does not know, so a stolen
// leader must not be able to announce such a level on behalf of other nodes.
const LevelUnproven = 9

// LevelClaim returns the text that a node signs with its key to announce a level.
func LevelClaim(nodeID string, level int) []byte {
	return fmt.Appendf(nil, "redflag-level/1\x00%s\x00%d", nodeID, level)
}

// proven reports whether the level was signed with the node's enrolled key.
func (e Announce) proven(t *tx) bool {
	var n api.Node
	return t.get(idKey(keyNode, e.NodeID), &n) && signedByNode(n.KeyID, e.PublicKey, LevelClaim(e.NodeID, e.Level), e.Signature)
}

// signedByNode reports whether the key with an ID has signed a text. der is its public half, in PKIX.
func signedByNode(keyID string, der, text, signature []byte) bool {
	sum := sha256.Sum256(der)
	key, err := x509.ParsePKIXPublicKey(der)
	public, ok := key.(ed25519.PublicKey)
	return err == nil && ok && hex.EncodeToString(sum[:]) == keyID && ed25519.Verify(public, text, signature)
}

type levelsRow struct {
	Level int            `cbor:"1,keyasint"` // of the cluster
	Nodes map[string]int `cbor:"2,keyasint"` // announced
}

func (Announce) entryType() EntryType { return TypeAnnounce }

func (e Announce) apply(t *tx) []*api.Error {
	if err := checkID("node", e.NodeID); err != nil {
		return single(refusal(err))
	}
	row := t.levels()
	if e.Level < row.Level {
		return single(api.Errorf(api.CodeConflict, "node %s knows entries of level %d, and the cluster uses level %d", e.NodeID, e.Level, row.Level).
			WithHint("run the version that the other nodes run: see redflag nodes"))
	}
	if e.Level > LevelUnproven && !e.proven(t) {
		return single(api.Errorf(api.CodeDenied, "level %d is not announced by node %s itself", e.Level, e.NodeID))
	}
	row.Nodes[e.NodeID] = e.Level
	t.putLevels(row)
	return single(nil)
}

func (t *tx) levels() levelsRow {
	row := levelsRow{Level: 1}
	t.get(keyLevels, &row)
	row.Nodes = maps.Clone(row.Nodes)
	if row.Nodes == nil {
		row.Nodes = map[string]int{}
	}
	return row
}

// putLevels raises the level of the cluster to what all of its nodes know. A node
// that has not announced a level knows level 1.
func (t *tx) putLevels(row levelsRow) {
	if t.err != nil {
		return
	}
	all := maps.Clone(row.Nodes)
	from, to := kindSpan(keyNode)
	t.err = scanRows(t.batch, from, to, func(key, _ []byte) (bool, error) {
		id := string(key[1:])
		all[id] = max(all[id], 1)
		return true, nil
	})
	before := row.Level
	if len(all) > 0 { // without nodes nothing rises
		row.Level = max(row.Level, slices.Min(slices.Collect(maps.Values(all))))
	}
	if row.Level > Level && t.err == nil {
		t.err = fmt.Errorf("%w: the cluster uses entries of level %d from here on, but this version only knows level %d", ErrCorrupt, row.Level, Level)
		return
	}
	t.level = row.Level
	t.put(keyLevels, row)
	if before < levelCodes && row.Level >= levelCodes {
		t.migrate(before)
	}
	if before < levelTotals && row.Level >= levelTotals {
		t.migrateTotals()
	}
	if before < LevelStops && row.Level >= LevelStops {
		t.migrateStops()
	}
	if before < LevelBlocks && row.Level >= LevelBlocks {
		t.migrateBlocks()
	}
}

// Level returns the entry level that the cluster uses. It is kept in memory,
// because every proposal reads it.
func (m *Machine) Level() int { return int(m.level.Load()) }

// LevelOfNode returns the level that a node has announced, or 0.
func (m *Machine) LevelOfNode(id string) int {
	var row levelsRow
	m.read(keyLevels, &row)
	return row.Nodes[id]
}
