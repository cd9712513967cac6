package ceremony

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/signing"
)

// Colleague has the public keys of a person who is to become an admin, and to sign.
type Colleague struct {
	Name       string `json:"name"`
	Credential []byte `json:"credential"`  // see api.OperatorKey
	RootKey    []byte `json:"root_key"`    // PKIX, DER
	TargetsKey []byte `json:"targets_key"` // PKIX, DER
}

// Anchor is what a colleague's computer must learn from a person, because a stolen node could invent it.
type Anchor struct {
	FirstRoot []byte `json:"first_root"`
	// Root and TargetsVersion are the newest ones, so that a node cannot bring back a revoked key.
	Root           []byte `json:"root"`
	TargetsVersion int64  `json:"targets_version"`
}

// Anchor returns what this machine trusts.
func (k *Keys) Anchor() (Anchor, error) {
	targets, err := k.Repo.Check(trust.RoleTargets, k.Repo.Targets(), time.Time{})
	return Anchor{FirstRoot: k.Repo.First(), Root: k.Repo.Root(), TargetsVersion: targets.Version}, err
}

// Admission returns the change of the root that gives a colleague's keys their roles. It also records that this
// machine's keys are held by self, so that either person's keys can be revoked by name.
func (k *Keys) Admission(c Colleague, self string) (signing.RootChange, error) {
	change := signing.RootChange{Grant: map[string][]crypto.PublicKey{}, Holders: map[string]string{}}
	holders := k.Repo.Holders()
	for role, der := range map[string][]byte{roleRoot: c.RootKey, trust.RoleTargets: c.TargetsKey} {
		public, err := x509.ParsePKIXPublicKey(der)
		if err != nil {
			return change, api.Errorf(api.CodeInvalid, "the request has no valid %s key", role).WithHint("ask %s to send the file again", c.Name)
		}
		id, err := keyID(public)
		if err != nil {
			return change, err
		}
		if holders[id] != c.Name && k.hasRole(id) {
			return change, api.Errorf(api.CodeConflict, "the request has the key %s, which is in use and is not held by %s", id, c.Name).
				WithHint("ask for a request with new keys: redflag operator join NAME")
		}
		change.Grant[role] = []crypto.PublicKey{public}
		change.Holders[id] = c.Name
	}
	signers, err := k.Held(trust.RoleTargets)
	if err != nil || len(signers) == 0 { // a root key alone may be the recovery key, which outlasts any person
		return change, err
	}
	mine, err := k.Repo.Keys()
	for _, key := range mine {
		inRoot, _ := k.Repo.InRoot(key.ID) // Open has verified the root
		if inRoot && holders[key.ID] == "" {
			change.Holders[key.ID] = self
		}
	}
	return change, err
}

func keyID(public crypto.PublicKey) (string, error) {
	key, err := metadata.KeyFromPublicKey(public)
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "the key cannot sign metadata: %v", err)
	}
	return key.ID()
}

func (k *Keys) hasRole(id string) bool {
	roles, _ := trust.Roles(k.Repo.Root(), k.Repo.Targets()) // Sync has verified both
	return slices.ContainsFunc(roles, func(r trust.RoleStatus) bool { return slices.Contains(r.Keys, id) })
}

// HeldBy returns the ids of the keys that the root lists as held by a person.
func (k *Keys) HeldBy(name string) (ids []string) {
	for id, holder := range k.Repo.Holders() {
		if holder == name {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Join gives dir the cluster's metadata, as far as that follows from an anchor.
func Join(ctx context.Context, client *api.Client, dir string, a Anchor) (*Keys, error) {
	root, err := newestRoot(ctx, client, a.Root)
	if err != nil {
		return nil, err
	}
	var status api.TrustStatus
	if err := client.Do(ctx, http.MethodGet, "/v1/trust", nil, &status); err != nil {
		return nil, err
	}
	targets, err := client.Raw(ctx, fmt.Sprintf("/v1/tuf/%d.targets.json", status.Versions[trust.RoleTargets]), trust.MaxTargetsLength)
	if err != nil {
		return nil, err
	}
	signed, err := trust.CheckTargets(root, targets, time.Time{})
	if err != nil {
		return nil, fmt.Errorf("the cluster's %w", err)
	}
	if signed.Version < a.TargetsVersion {
		return nil, api.Errorf(api.CodeConflict, "the node has version %d of the list of published software, but the admin who added you has version %d", signed.Version, a.TargetsVersion).
			WithHint("repeat this command; if the cluster was restored from a backup, first ask that admin to run redflag keys renew")
	}
	repo, err := signing.Adopt(dir, a.FirstRoot, root, targets, signing.Options{})
	if err != nil {
		return nil, err
	}
	k := &Keys{Client: client, Repo: repo, Dir: dir}
	return k, k.Sync(ctx)
}

// newestRoot follows the cluster's roots from one that is trusted.
func newestRoot(ctx context.Context, client *api.Client, root []byte) ([]byte, error) {
	for {
		version, err := trust.RootVersion(root)
		if err != nil {
			return nil, err
		}
		next, err := client.Raw(ctx, fmt.Sprintf("/v1/tuf/%d.root.json", version+1), trust.MaxRootLength)
		if api.CodeOf(err) == api.CodeNotFound || (err == nil && slices.Equal(next, root)) {
			return root, nil
		}
		if err != nil {
			return nil, err
		}
		if err := trust.CheckRootUpdate(root, next); err != nil {
			return nil, fmt.Errorf("the cluster's %w", err)
		}
		root = next
	}
}
