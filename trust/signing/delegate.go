package signing

import (
	"crypto"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/internal/extras"
)

// DelegationChange changes a delegated role, or creates it.
type DelegationChange struct {
	Role string
	// Paths replaces the patterns of the role. If it is nil, an existing role keeps
	// its patterns and a new role gets ROLE/*, or patches/* if it signs only patch sets.
	Paths []string
	// PatchSetsOnly sets or lifts the limit of trust.Delegation. If it is nil, the role stays as it is.
	PatchSetsOnly *bool
	Grant         []crypto.PublicKey
	// Revoke lists ids of keys to remove from the role.
	Revoke    []string
	Threshold int // 0 keeps it; a new role has 1
	// Remove removes the role. Agents then refuse everything that it signed.
	Remove bool
}

// ChangeDelegation adds new targets metadata with the change c to s.
func (r *Repository) ChangeDelegation(s Staged, c DelegationChange, now time.Time) (Staged, error) {
	if err := trust.CheckRole(c.Role); err != nil {
		return s, api.Errorf(api.CodeInvalid, "%v", err)
	}
	return r.renew(s, now, func(t *metadata.TargetsType) error {
		if err := c.apply(t); err != nil || len(c.Grant) == 0 && c.PatchSetsOnly == nil { // nothing may hold up a revocation
			return err
		}
		return r.checkLimitedKeys(t.Delegations)
	})
}

// checkLimitedKeys refuses a key that has a role for patch sets only, and also one without that limit.
func (r *Repository) checkLimitedKeys(d *metadata.Delegations) error {
	if d == nil {
		return nil
	}
	for _, role := range d.Roles {
		if !extras.PatchSetsOnly(&role) {
			continue
		}
		for _, id := range role.KeyIDs {
			inRoot, err := r.InRoot(id)
			if err != nil {
				return err
			}
			if inRoot || slices.ContainsFunc(d.Roles, func(o metadata.DelegatedRole) bool { return !extras.PatchSetsOnly(&o) && slices.Contains(o.KeyIDs, id) }) {
				return api.Errorf(api.CodeInvalid, "%s may sign only patch sets, but its key %s would have another role too", role.Name, id).
					WithHint("give each role a key of its own: redflag keys new")
			}
		}
	}
	return nil
}

// RolesOf returns the delegated roles of a key.
func (r *Repository) RolesOf(keyID string) ([]string, error) {
	delegated, err := trust.Delegations(r.targets)
	var roles []string
	for _, d := range delegated {
		if slices.Contains(d.Keys, keyID) {
			roles = append(roles, d.Role)
		}
	}
	return roles, err
}

func (c DelegationChange) apply(t *metadata.TargetsType) error {
	if t.Delegations == nil {
		t.Delegations = &metadata.Delegations{Keys: map[string]*metadata.Key{}}
	}
	d := t.Delegations
	i := slices.IndexFunc(d.Roles, func(r metadata.DelegatedRole) bool { return r.Name == c.Role })
	if c.Remove {
		if i < 0 {
			return api.Errorf(api.CodeNotFound, "there is no delegated role %q", c.Role).WithHint("redflag keys status lists the roles")
		}
		d.Roles = slices.Delete(d.Roles, i, i+1)
		dropKeys(t)
		return nil
	}
	if i < 0 {
		if len(d.Roles) == trust.MaxDelegations {
			return api.Errorf(api.CodeInvalid, "targets delegates to %d roles already", trust.MaxDelegations)
		}
		// Terminating means that agents consult no further role for a path that
		// this one matches.
		product := c.Role
		if c.PatchSetsOnly != nil && *c.PatchSetsOnly {
			product = api.PatchesArtifact
		}
		d.Roles = append(d.Roles, metadata.DelegatedRole{Name: c.Role, Threshold: 1, Terminating: true, Paths: []string{product + "/*"}})
		i = len(d.Roles) - 1
	}
	role := &d.Roles[i]
	if err := c.change(d, role); err != nil {
		return err
	}
	if role.Threshold < 1 || len(role.KeyIDs) < role.Threshold {
		return api.Errorf(api.CodeInvalid, "%s would have %d keys and need %d", role.Name, len(role.KeyIDs), role.Threshold).
			WithHint("give it a key with --public-key in the same change, or remove the role: redflag keys delegate %s --remove", role.Name)
	}
	dropKeys(t)
	return nil
}

func (c DelegationChange) change(d *metadata.Delegations, role *metadata.DelegatedRole) error {
	for _, id := range c.Revoke {
		n := len(role.KeyIDs)
		role.KeyIDs = slices.DeleteFunc(role.KeyIDs, func(have string) bool { return have == id })
		if len(role.KeyIDs) == n {
			return api.Errorf(api.CodeNotFound, "%s has no key %s", role.Name, id).WithHint("redflag keys status lists them")
		}
	}
	for _, public := range c.Grant {
		key, err := metadata.KeyFromPublicKey(public)
		if err != nil {
			return api.Errorf(api.CodeInvalid, "the key cannot sign metadata: %v", err).WithHint("use Ed25519 or ECDSA P-256")
		}
		id, err := key.ID()
		if err != nil {
			return err
		}
		d.Keys[id] = key
		if !slices.Contains(role.KeyIDs, id) {
			role.KeyIDs = append(role.KeyIDs, id)
		}
	}
	if c.Threshold != 0 {
		role.Threshold = c.Threshold
	}
	if c.PatchSetsOnly != nil {
		extras.SetPatchSetsOnly(role, *c.PatchSetsOnly)
	}
	if c.Paths == nil {
		return nil
	}
	if len(c.Paths) > trust.MaxPatterns {
		return api.Errorf(api.CodeInvalid, "%d patterns are too many, the limit is %d", len(c.Paths), trust.MaxPatterns)
	}
	for _, p := range c.Paths {
		if err := trust.CheckPattern(p); err != nil {
			return api.Errorf(api.CodeInvalid, "%v", err)
		}
	}
	role.Paths = c.Paths
	return nil
}

// dropKeys removes the keys that no role uses any more.
func dropKeys(t *metadata.TargetsType) {
	d := t.Delegations
	maps.DeleteFunc(d.Keys, func(id string, _ *metadata.Key) bool {
		return !slices.ContainsFunc(d.Roles, func(r metadata.DelegatedRole) bool { return slices.Contains(r.KeyIDs, id) })
	})
	if len(d.Roles) == 0 {
		t.Delegations = nil
	}
}

// RenewRole adds the metadata of a delegated role to s, with a new expiry and
// signed by those keys on this machine that the targets in s allow. current is the
// cluster's file, or nil.
func (r *Repository) RenewRole(s Staged, role string, current []byte, now time.Time) (Staged, error) {
	present, err := r.roleOf(role)
	if err != nil {
		return s, err
	}
	m, _, err := present.latest(current)
	if err != nil {
		return s, fmt.Errorf("renew %s: %w", role, err)
	}
	next, err := r.roleUnder(role, r.rootFor(s), r.targetsFor(s))
	if err != nil {
		return s, err
	}
	m.Signed.Version = r.versionAfter(m.Signed.Version)
	m.Signed.Expires = expiry(now, TargetsLifetime)
	m.ClearSignatures()
	file, err := r.signAs(next, m)
	if err != nil {
		return s, fmt.Errorf("renew %s: %w", role, err)
	}
	if _, err := next.check(file, now); err != nil && (!errors.Is(err, trust.ErrSignature) || next.hasThreshold(m)) {
		return s, fmt.Errorf("renew %s: %w", role, err)
	}
	s.Roles = maps.Clone(s.Roles)
	if s.Roles == nil {
		s.Roles = map[string][]byte{}
	}
	s.Roles[role] = file
	return s, nil
}
