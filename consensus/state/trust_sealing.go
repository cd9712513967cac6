package state

import (
	"bytes"
	"encoding/pem"
	"slices"
	"time"

	"redflag/api"
)

// RotateSealingKey replaces the key that encrypts the cluster's secrets. The proposing node
// has decrypted the secrets and encrypted them with the new key, which is not in the log:
// the nodes give it to each other. The entry is refused if a secret has changed meanwhile.
type RotateSealingKey struct {
	Previous            string `cbor:"1,keyasint,omitempty"` // ID of the key that is replaced
	ID                  string `cbor:"2,keyasint"`           // SHA-256 of the new key in hex
	CAVersion           uint64 `cbor:"3,keyasint,omitempty"`
	SealedCAKey         []byte `cbor:"4,keyasint"`
	SealedNextCAKey     []byte `cbor:"5,keyasint,omitempty"`
	OnlineKeyPublic     []byte `cbor:"6,keyasint"`
	SealedOnlineKey     []byte `cbor:"7,keyasint"`
	NextOnlineKeyPublic []byte `cbor:"8,keyasint,omitempty"`
	SealedNextOnlineKey []byte `cbor:"9,keyasint,omitempty"`
}

func (RotateSealingKey) entryType() EntryType { return TypeRotateSealingKey }

func (e RotateSealingKey) apply(t *tx) []*api.Error {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return singleResult(errNoCluster())
	}
	if err := checkKeyID(e.ID); err != nil {
		return singleResult(err)
	}
	if e.ID == c.SealingKey {
		return singleResult(nil)
	}
	if e.Previous != c.SealingKey {
		return singleResult(errOtherSealingKey())
	}
	if e.CAVersion != c.CAVersion || !bytes.Equal(e.OnlineKeyPublic, c.OnlineKeyPublic) || !bytes.Equal(e.NextOnlineKeyPublic, c.NextOnlineKeyPublic) {
		return singleResult(api.Errorf(api.CodeConflict, "a key of the cluster has changed in the meantime").WithHint("try again"))
	}
	if differsInPresence(e.SealedCAKey, c.SealedCAKey) || differsInPresence(e.SealedNextCAKey, c.SealedNextCAKey) ||
		differsInPresence(e.SealedOnlineKey, c.SealedOnlineKey) || differsInPresence(e.SealedNextOnlineKey, c.SealedNextOnlineKey) {
		return singleResult(api.Errorf(api.CodeInvalid, "a key of the cluster is missing"))
	}
	c.SealingKey = e.ID
	c.SealedCAKey = e.SealedCAKey
	c.SealedNextCAKey = e.SealedNextCAKey
	c.SealedOnlineKey = e.SealedOnlineKey
	c.SealedNextOnlineKey = e.SealedNextOnlineKey
	t.putCluster(c)
	return singleResult(nil)
}

// differsInPresence reports whether exactly one of the new and the old sealed secret is empty.
func differsInPresence(sealed, before []byte) bool { return (len(sealed) == 0) != (len(before) == 0) }

func errOtherSealingKey() *api.Error {
	return api.Errorf(api.CodeConflict, "the sealing key has changed in the meantime").WithHint("try again")
}

// theftRow is a stolen node with the keys of the cluster that it could decrypt.
type theftRow struct {
	Node        string    `cbor:"1,keyasint"`
	Since       time.Time `cbor:"2,keyasint"`
	RemovedAt   time.Time `cbor:"3,keyasint"`
	SealingKey  string    `cbor:"4,keyasint,omitempty"`
	Authorities []byte    `cbor:"5,keyasint"` // PEM
	OnlineKeys  [][]byte  `cbor:"6,keyasint"` // PKIX DER
}

func (t *tx) recordTheft(e RemoveNode) {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return
	}
	row := theftRow{
		Node: e.ID, Since: e.Since, RemovedAt: t.now,
		SealingKey: c.SealingKey, Authorities: c.Authorities, OnlineKeys: [][]byte{c.OnlineKeyPublic},
	}
	if row.Since.IsZero() || row.Since.After(t.now) {
		row.Since = t.now
	}
	if len(c.NextOnlineKeyPublic) > 0 {
		row.OnlineKeys = append(row.OnlineKeys, c.NextOnlineKeyPublic)
	}
	t.put(idKey(keyTheft, e.ID), row)
}

// Thefts returns the stolen nodes. For each node it lists the keys that the thief could decrypt and that the cluster
// still uses.
func (m *Machine) Thefts() []api.Theft {
	cluster, ok := m.Cluster()
	if !ok {
		return nil
	}
	var out []api.Theft
	for _, row := range readAll[theftRow](m, keyTheft) {
		out = append(out, row.withKeysStillInUse(&cluster))
	}
	return out
}

// Theft returns a stolen node by its ID.
func (m *Machine) Theft(node string) (api.Theft, bool) {
	var row theftRow
	cluster, ok := m.Cluster()
	if !ok || !m.read(idKey(keyTheft, node), &row) {
		return api.Theft{}, false
	}
	return row.withKeysStillInUse(&cluster), true
}

// withKeysStillInUse describes the theft of a node, and lists those of the stolen keys that the cluster c still uses.
func (row *theftRow) withKeysStillInUse(c *Cluster) api.Theft {
	out := api.Theft{Node: row.Node, Since: row.Since, RemovedAt: row.RemovedAt}
	if row.SealingKey == c.SealingKey {
		out.Left = append(out.Left, api.TheftSealingKey)
	}
	stolen := parseCertificates(row.Authorities)
	if slices.ContainsFunc(parseCertificates(c.Authorities), func(der []byte) bool {
		return slices.ContainsFunc(stolen, func(s []byte) bool { return bytes.Equal(s, der) })
	}) {
		out.Left = append(out.Left, api.TheftCA)
	}
	if slices.ContainsFunc(row.OnlineKeys, func(public []byte) bool { return bytes.Equal(public, c.OnlineKeyPublic) }) {
		out.Left = append(out.Left, api.TheftOnlineKey)
	}
	return out
}

// parseCertificates returns the certificates of a PEM bundle.
func parseCertificates(bundle []byte) (der [][]byte) {
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		der = append(der, block.Bytes)
	}
	return der
}
