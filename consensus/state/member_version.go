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

// Announce records the highest log level that a node supports. The cluster's level rises to the highest level
// that all nodes support, and never falls. A node that does not support the current level is refused and must be
// upgraded.
type Announce struct {
	NodeID string `cbor:"1,keyasint"`
	Level  int    `cbor:"2,keyasint"`
	// PublicKey (PKIX DER) and Signature prove that the node itself announced the level; see LevelClaim. A node stops
	// when the cluster uses a level that it does not support, so a compromised leader must not announce for other nodes.
	PublicKey []byte `cbor:"3,keyasint,omitempty"`
	Signature []byte `cbor:"4,keyasint,omitempty"`
}

// LevelClaim returns the text that a node signs with its key to announce a level.
func LevelClaim(nodeID string, level int) []byte {
	return fmt.Appendf(nil, "redflag-level/1\x00%s\x00%d", nodeID, level)
}

// isSignedByNode reports whether the announced level was signed with the node's enrolled key.
func (e Announce) isSignedByNode(t *tx) bool {
	var n api.Node
	return t.get(idKey(keyNode, e.NodeID), &n) && verifyNodeSignature(n.KeyID, e.PublicKey, LevelClaim(e.NodeID, e.Level), e.Signature)
}

// verifyNodeSignature reports whether a text was signed by the key with this ID. der is the public key in PKIX
// format, and keyID must be its SHA-256.
func verifyNodeSignature(keyID string, der, text, signature []byte) bool {
	sum := sha256.Sum256(der)
	key, err := x509.ParsePKIXPublicKey(der)
	public, ok := key.(ed25519.PublicKey)
	return err == nil && ok && hex.EncodeToString(sum[:]) == keyID && ed25519.Verify(public, text, signature)
}

type levelsRow struct {
	Level int            `cbor:"1,keyasint"` // the level that the cluster uses
	Nodes map[string]int `cbor:"2,keyasint"` // the level that each node has announced
}

// raise raises the cluster's level to the lowest of the given levels of nodes. A cluster without nodes keeps its level.
func (r *levelsRow) raise(nodes map[string]int) {
	if len(nodes) > 0 {
		r.Level = max(r.Level, slices.Min(slices.Collect(maps.Values(nodes))))
	}
}

func (Announce) entryType() EntryType { return TypeAnnounce }

func (e Announce) apply(t *tx) []*api.Error {
	if err := checkID("node", e.NodeID); err != nil {
		return singleResult(toAPIError(err))
	}
	row := t.levels()
	if row.Level == noLevel && e.Level < Floor {
		t.fail(ErrBelowFloor)
		return singleResult(nil)
	}
	if e.Level < row.Level {
		return singleResult(api.Errorf(api.CodeConflict, "node %s knows entries of level %d, and the cluster uses level %d", e.NodeID, e.Level, row.Level).
			WithHint("run the version that the other nodes run: see redflag nodes"))
	}
	if !e.isSignedByNode(t) {
		return singleResult(api.Errorf(api.CodeDenied, "level %d is not announced by node %s itself", e.Level, e.NodeID))
	}
	row.Nodes[e.NodeID] = e.Level
	t.putLevels(row)
	return singleResult(nil)
}

func (t *tx) levels() levelsRow {
	row := levelsRow{Level: noLevel}
	t.get(keyLevels, &row)
	row.Nodes = maps.Clone(row.Nodes)
	if row.Nodes == nil {
		row.Nodes = map[string]int{}
	}
	return row
}

// putLevels stores the log level that each node has announced as supported. It raises the cluster's level to the
// highest level that all nodes support. A node that has not announced a level holds the level where it is.
func (t *tx) putLevels(row levelsRow) {
	if t.err != nil {
		return
	}
	all := maps.Clone(row.Nodes)
	from, to := kindSpan(keyNode)
	t.err = scanRows(t.batch, from, to, func(key, _ []byte) (bool, error) {
		id := string(key[1:])
		all[id] = max(all[id], noLevel)
		return true, nil
	})
	row.raise(all)
	if row.Level > Level && t.err == nil {
		t.err = fmt.Errorf("%w: the cluster uses entries of level %d from here on, but this version only knows level %d", ErrCorrupt, row.Level, Level)
		return
	}
	t.level = row.Level
	t.put(keyLevels, row)
}

// Level returns the log level that the cluster uses, which decides the features that entries may have. The level is
// kept in memory, because every proposal reads it.
func (m *Machine) Level() int { return int(m.level.Load()) }

// LevelOfNode returns the level that a node has announced, or 0.
func (m *Machine) LevelOfNode(id string) int {
	var row levelsRow
	m.read(keyLevels, &row)
	return row.Nodes[id]
}
