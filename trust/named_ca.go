package trust

import (
	"crypto/ed25519"
	"encoding/hex"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// namedCAField is the field of root metadata that holds a NamedCA.
const namedCAField = "x-redflag-ca"

// NamedCA is the statement of the root keys that a cluster had this CA at a time. A cluster that was
// restored from a backup may have lost the CA that its agents trust, and this lets them return.
type NamedCA struct {
	Key ed25519.PublicKey
	At  time.Time
}

// AddTo makes the statement part of a root that is not signed yet.
func (ca NamedCA) AddTo(root *metadata.RootType) {
	if root.UnrecognizedFields == nil {
		root.UnrecognizedFields = map[string]any{}
	}
	root.UnrecognizedFields[namedCAField] = map[string]any{"key": hex.EncodeToString(ca.Key), "at": ca.At.UTC().Format(time.RFC3339)}
}

// CAOf returns the CA that a root names, if it names one. It does not verify the root.
func CAOf(root *metadata.RootType) (NamedCA, bool) {
	fields, _ := root.UnrecognizedFields[namedCAField].(map[string]any)
	keyText, _ := fields["key"].(string)
	atText, _ := fields["at"].(string)
	key, errKey := hex.DecodeString(keyText)
	at, errAt := time.Parse(time.RFC3339, atText)
	if errKey != nil || errAt != nil || len(key) != ed25519.PublicKeySize {
		return NamedCA{}, false
	}
	return NamedCA{Key: key, At: at}, true
}
