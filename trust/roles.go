package trust

import (
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

// RoleStatus lists the keys of a role, and when its metadata expires.
type RoleStatus struct {
	Role      string    `json:"role"`
	Keys      []string  `json:"keys"`
	Threshold int       `json:"threshold"`
	Expires   time.Time `json:"expires,omitzero"` // zero if unknown
	Paths     []string  `json:"paths,omitempty"`  // patterns, for a delegated role
	// PatchSetsOnly is that of Delegation.
	PatchSetsOnly bool `json:"patch_sets_only,omitempty"`
}

// Roles returns the top-level roles according to root, and the delegated roles
// according to targets, which may be nil. Only root is verified. The expiry of a
// delegated role is in its own file and not included.
func Roles(root, targets []byte) ([]RoleStatus, error) {
	set, err := openRoot(root)
	if err != nil {
		return nil, err
	}
	var out []RoleStatus
	for _, name := range []string{metadata.ROOT, metadata.TARGETS, metadata.SNAPSHOT, metadata.TIMESTAMP} {
		role := set.Root.Signed.Roles[name]
		s := RoleStatus{Role: name, Keys: role.KeyIDs, Threshold: role.Threshold}
		switch {
		case name == metadata.ROOT:
			s.Expires = set.Root.Signed.Expires
		case name == metadata.TARGETS && targets != nil:
			m, err := Parse[metadata.TargetsType](targets)
			if err != nil {
				return nil, err
			}
			s.Expires = m.Signed.Expires
		}
		out = append(out, s)
	}
	if targets == nil {
		return out, nil
	}
	delegated, err := Delegations(targets)
	for _, d := range delegated {
		out = append(out, RoleStatus{Role: d.Role, Keys: d.Keys, Threshold: d.Threshold, Paths: d.Paths, PatchSetsOnly: d.PatchSetsOnly})
	}
	return out, err
}

// ExpiryOf returns when a metadata file expires, without verifying the file. Use it
// for warnings, not for decisions.
func ExpiryOf(role string, data []byte) (time.Time, error) {
	switch role {
	case metadata.ROOT:
		m, err := Parse[metadata.RootType](data)
		if err != nil {
			return time.Time{}, err
		}
		return m.Signed.Expires, nil
	case metadata.TIMESTAMP:
		m, err := Parse[metadata.TimestampType](data)
		if err != nil {
			return time.Time{}, err
		}
		return m.Signed.Expires, nil
	case metadata.SNAPSHOT:
		m, err := Parse[metadata.SnapshotType](data)
		if err != nil {
			return time.Time{}, err
		}
		return m.Signed.Expires, nil
	default:
		m, err := Parse[metadata.TargetsType](data)
		if err != nil {
			return time.Time{}, err
		}
		return m.Signed.Expires, nil
	}
}
