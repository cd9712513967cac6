package trust

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/internal/base/durable"
	"redflag/trust/internal/grants"
)

// A restored cluster takes metadata with any high version, also if it was signed with an old copy of the keys and
// so lists a key that was revoked since. A verifier therefore remembers the revocations that it has seen.

// revokedFile holds the revocations. Its name cannot be that of a role's file.
const revokedFile = "revoked-keys"

// revocations has, for root and targets, the version at which each grant was first missing from the file.
type revocations map[string]map[string]int64

// delegator is root or targets, as far as it gives keys to roles.
type delegator struct {
	version int64
	roles   map[string]metadata.Role
	keys    map[string]*metadata.Key
	// granted is nil unless the file is from a restored cluster; see package grants.
	granted map[string]int64
}

// delegatorOf returns the zero delegator for other metadata than root and targets.
func delegatorOf(m any) (d delegator) {
	switch m := m.(type) {
	case *metadata.Metadata[metadata.RootType]:
		d = delegator{version: m.Signed.Version, keys: m.Signed.Keys, granted: grants.Of(m.Signed.UnrecognizedFields)}
		d.roles = map[string]metadata.Role{metadata.ROOT: *m.Signed.Roles[metadata.ROOT], metadata.TARGETS: *m.Signed.Roles[metadata.TARGETS]}
	case *metadata.Metadata[metadata.TargetsType]:
		d = delegator{version: m.Signed.Version, roles: map[string]metadata.Role{}, granted: grants.Of(m.Signed.UnrecognizedFields)}
		if m.Signed.Delegations != nil {
			d.keys = m.Signed.Delegations.Keys
			for _, r := range m.Signed.Delegations.Roles {
				d.roles[r.Name] = metadata.Role{KeyIDs: r.KeyIDs, Threshold: r.Threshold}
			}
		}
	}
	return d
}

// storedDelegator returns the zero delegator if the file of root or targets is missing.
func storedDelegator(dir, role string) (delegator, error) {
	data, err := os.ReadFile(filepath.Join(dir, fileOf(role)))
	if errors.Is(err, fs.ErrNotExist) {
		return delegator{}, nil
	} else if err != nil {
		return delegator{}, fmt.Errorf("%w: %w", errStore, err)
	}
	var m any
	if role == metadata.ROOT {
		m, err = Parse[metadata.RootType](data)
	} else {
		m, err = Parse[metadata.TargetsType](data)
	}
	if err != nil {
		return delegator{}, nil //nolint:nilerr // a damaged file is replaced
	}
	return delegatorOf(m), nil
}

func readRevocations(dir string) (revocations, error) {
	all := revocations{}
	data, err := os.ReadFile(filepath.Join(dir, revokedFile))
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s: %w", errStore, revokedFile, err)
	}
	return all, nil
}

// note records what the next version of root or targets revokes, and what it grants again on purpose.
func (all revocations) note(dir, file string, before, next delegator) error {
	revoked := map[string]int64{}
	maps.Copy(revoked, all[file])
	for name, role := range before.roles {
		for _, key := range role.KeyIDs {
			if grant := grants.Name(name, key); !slices.Contains(next.roles[name].KeyIDs, key) && revoked[grant] == 0 {
				revoked[grant] = next.version
			}
		}
	}
	for name, role := range next.roles {
		for _, key := range role.KeyIDs {
			if grant := grants.Name(name, key); next.granted == nil || next.granted[grant] > revoked[grant] {
				delete(revoked, grant)
			}
		}
	}
	if maps.Equal(revoked, all[file]) {
		return nil
	}
	all[file] = revoked
	data, err := json.Marshal(all)
	if err == nil {
		err = durable.WriteFile(filepath.Join(dir, revokedFile), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errStore, err)
	}
	return nil
}

// check returns ErrSignature if the metadata m of a role lacks signatures without the keys that are revoked. by is
// the root or targets that delegates to the role, and file its name.
func (all revocations) check(file string, by delegator, role string, m any) error {
	allowed := by.roles[role]
	valid := slices.DeleteFunc(slices.Clone(allowed.KeyIDs), func(key string) bool { return all[file][grants.Name(role, key)] != 0 })
	if len(valid) == len(allowed.KeyIDs) {
		return nil
	}
	without := metadata.Root()
	without.Signed.Keys = by.keys
	without.Signed.Roles[role] = &metadata.Role{KeyIDs: valid, Threshold: allowed.Threshold}
	if without.VerifyDelegate(role, m) != nil {
		return fmt.Errorf("%w: this machine has seen the revocation of a key that has signed %s; an old copy of the keys has brought it back, so revoke it again",
			ErrSignature, role)
	}
	return nil
}

// admit checks a root or targets that go-tuf has accepted against the revocations, and adds its own. It runs
// before the file is stored.
func (s *session) admit(role string) error {
	if role != metadata.ROOT && role != metadata.TARGETS {
		return nil
	}
	root, err := storedDelegator(s.dir, metadata.ROOT)
	if err != nil {
		return err
	}
	if err := s.revoked.check(metadata.ROOT, root, role, s.accepted(role)); err != nil {
		return err
	}
	before, err := storedDelegator(s.dir, role)
	if err != nil {
		return err
	}
	return s.revoked.note(s.dir, role, before, delegatorOf(s.accepted(role)))
}

// checkRevoked checks all targets roles that a look-up has used, also those that it had stored.
func (s *session) checkRevoked() error {
	set := s.up.GetTrustedMetadataSet()
	for role, m := range set.Targets {
		file, by := metadata.TARGETS, delegatorOf(set.Targets[metadata.TARGETS])
		if role == metadata.TARGETS {
			file, by = metadata.ROOT, delegatorOf(set.Root)
		}
		if err := s.revoked.check(file, by, role, m); err != nil {
			return err
		}
	}
	return nil
}
