package signing

import (
	"crypto"
	"fmt"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
	"redflag/trust/internal/tufsign"
)

// RootChange describes the changes of the next root. The zero value only renews it.
type RootChange struct {
	// Grant adds keys to roles.
	Grant map[string][]crypto.PublicKey
	// Revoke lists ids of keys to remove from all roles.
	Revoke []string
	// Threshold sets the number of required signatures of roles.
	Threshold map[string]int
	// Online replaces the nodes' key for snapshot and timestamp.
	Online crypto.PublicKey
	// CA names the cluster's CA; nil keeps what the root says.
	CA *trust.NamedCA
	// Holders records who holds keys, by key id.
	Holders map[string]string
}

// ChangeRoot returns the next root, signed by the keys on this machine. It takes
// effect when Standings reports enough signatures and the cluster has accepted it.
// Agents that missed versions follow them one by one.
func (r *Repository) ChangeRoot(c RootChange, now time.Time) ([]byte, error) {
	return r.nextRoot(c, now, RootLifetime)
}

// nextRoot is ChangeRoot with a lifetime. The next root does not expire before the current one.
func (r *Repository) nextRoot(c RootChange, now time.Time, lifetime time.Duration) ([]byte, error) {
	m, err := trust.Parse[metadata.RootType](r.root)
	if err != nil {
		return nil, fmt.Errorf("change root: %w", err)
	}
	m.Signed.Version++
	m.Signed.Expires = expiryNotBefore(m.Signed.Expires, now, lifetime)
	before := rootGrants(&m.Signed)
	if err := c.apply(&m.Signed); err != nil {
		return nil, fmt.Errorf("change root: %w", err)
	}
	m.Signed.UnrecognizedFields = r.recordGrants(m.Signed.UnrecognizedFields, m.Signed.Version, before, rootGrants(&m.Signed))
	m.ClearSignatures()
	return r.signRoot(m)
}

func (c *RootChange) apply(root *metadata.RootType) error {
	for _, id := range c.Revoke {
		if !revoke(root, id) {
			return api.Errorf(api.CodeNotFound, "no role has a key %s", id).WithHint("redflag keys status lists them")
		}
	}
	for role, publics := range c.Grant {
		for _, public := range publics {
			if err := grant(root, role, public); err != nil {
				return err
			}
		}
	}
	if c.Online != nil {
		for _, role := range []string{metadata.SNAPSHOT, metadata.TIMESTAMP} {
			for _, id := range slices.Clone(root.Roles[role].KeyIDs) {
				if err := root.RevokeKey(id, role); err != nil {
					return err
				}
			}
			if err := grant(root, role, c.Online); err != nil {
				return err
			}
		}
	}
	if c.CA != nil {
		c.CA.AddTo(root)
	}
	recordHolders(root, c.Holders)
	for role, n := range c.Threshold {
		if root.Roles[role] == nil {
			return unknownRole(role)
		}
		root.Roles[role].Threshold = n
	}
	for name, role := range root.Roles {
		if role.Threshold < 1 || len(role.KeyIDs) < role.Threshold {
			return api.Errorf(api.CodeInvalid, "%s would have %d keys and need %d", name, len(role.KeyIDs), role.Threshold).
				WithHint("add a key first, or lower the threshold in the same change")
		}
	}
	return nil
}

func unknownRole(role string) error {
	return api.Errorf(api.CodeInvalid, "there is no role %q", role).WithHint("use root or targets")
}

func grant(root *metadata.RootType, role string, public crypto.PublicKey) error {
	if root.Roles[role] == nil {
		return unknownRole(role)
	}
	key, err := metadata.KeyFromPublicKey(public)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "the key cannot sign metadata: %v", err).WithHint("use Ed25519 or ECDSA P-256")
	}
	return root.AddKey(key, role)
}

// InRoot reports whether a key has a role in the root metadata.
func (r *Repository) InRoot(keyID string) (bool, error) {
	roles, err := trust.Roles(r.root, nil)
	return slices.ContainsFunc(roles, func(s trust.RoleStatus) bool { return slices.Contains(s.Keys, keyID) }), err
}

// revoke removes a key from all roles and reports whether any role had it.
func revoke(root *metadata.RootType, id string) bool {
	had := false
	for name, role := range root.Roles {
		if slices.Contains(role.KeyIDs, id) {
			had = root.RevokeKey(id, name) == nil || had
		}
	}
	return had
}

// signRoot adds the signatures of this machine's root keys, both of the current and
// of the next root: a root needs the thresholds of both.
func (r *Repository) signRoot(m *metadata.Metadata[metadata.RootType]) ([]byte, error) {
	now, err := trust.Parse[metadata.RootType](r.root)
	if err != nil {
		return nil, err
	}
	ids := slices.Concat(now.Signed.Roles[metadata.ROOT].KeyIDs, m.Signed.Roles[metadata.ROOT].KeyIDs)
	signers, err := r.ring.signers(ids)
	if err != nil {
		return nil, err
	}
	return tufsign.Add(m, signers...)
}

// CommitRoot stores a root that the cluster has accepted. It must be the version
// after the local one.
func (r *Repository) CommitRoot(root []byte) error {
	if err := trust.CheckRootUpdate(r.root, root); err != nil {
		return fmt.Errorf("commit root: %w", err)
	}
	for _, path := range []string{numberedRootPath(r.dir, metadataVersion(root)), rootPath(r.dir)} {
		if err := durable.WriteFile(path, root, 0o644); err != nil {
			return fmt.Errorf("commit root: %w", err)
		}
	}
	r.root = root
	return nil
}
