package signing

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust"
)

// HasDelegation reports whether the targets have the given version, are valid, and are as c wants them.
func (r *Repository) HasDelegation(c DelegationChange, version int64, now time.Time) bool {
	m, err := trust.Parse[metadata.TargetsType](r.targets)
	if err != nil || m.Signed.Version != version || m.Signed.IsExpired(now) {
		return false
	}
	return changesNothing(&m.Signed, c.apply)
}

// HasRoot reports whether the root has the given version, is valid, and is as c wants it.
func (r *Repository) HasRoot(c RootChange, version int64, now time.Time) bool {
	m, err := trust.Parse[metadata.RootType](r.root)
	if err != nil || m.Signed.Version != version || m.Signed.IsExpired(now) {
		return false
	}
	return changesNothing(&m.Signed, c.apply)
}

func changesNothing[T any](signed *T, change func(*T) error) bool {
	before, err := json.Marshal(signed)
	if err != nil {
		return false
	}
	if err := change(signed); err != nil {
		return false
	}
	after, err := json.Marshal(signed)
	return err == nil && bytes.Equal(before, after)
}
