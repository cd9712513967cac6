package ceremony

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/x509"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"time"

	"redflag/api"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

const (
	// RoleOnline is the role name that makes Rotate replace the nodes' online key.
	RoleOnline = "online"
	roleRoot   = "root"
)

// Keys are the signing keys of this machine, and the cluster that trusts them.
type Keys struct {
	Client *api.Client
	Repo   *signing.Repository
	Dir    string          // directory of the keys
	New    signing.Options // for keys that a ceremony creates
	Force  bool            // sign with a copy that is older than what agents have seen
}

// Sync updates the local metadata from the cluster: other operators may have changed it.
func (k *Keys) Sync(ctx context.Context) error {
	if err := publish.Sync(ctx, k.Client, k.Repo); err != nil {
		return err
	}
	return publish.SyncTargets(ctx, k.Client, k.Repo)
}

// Result is the outcome of a change. The change is staged in Dir until enough keys have signed, and
// then sent to the cluster.
type Result struct {
	Dir       string
	Standings []signing.Standing
	Sent      bool
	Unchanged bool           // the cluster already was as the change wants it, so nothing was signed
	Unchecked bool           // the cluster is restored, and no agent has confirmed that the keys are the newest copy
	SetAside  string         // the directory of an unfinished change that this one has replaced, if any
	CA        *trust.NamedCA // the one that the change names, if any
}

// Complete reports whether enough keys have signed.
func (r Result) Complete() bool {
	return !slices.ContainsFunc(r.Standings, func(s signing.Standing) bool { return !s.Complete() })
}

// Add adds a key to the role root or targets. A threshold of 0 keeps the current threshold.
func (k *Keys) Add(ctx context.Context, role string, key crypto.PublicKey, threshold int) (Result, error) {
	return k.Change(ctx, signing.RootChange{Grant: map[string][]crypto.PublicKey{role: {key}}, Threshold: thresholds(role, threshold)})
}

// Change changes the root, unless it is as wanted already.
func (k *Keys) Change(ctx context.Context, change signing.RootChange) (Result, error) {
	version, err := k.versionInForce(ctx, roleRoot)
	if err != nil {
		return Result{}, err
	}
	if k.Repo.HasRoot(change, version, time.Now()) {
		return Result{Unchanged: true}, nil
	}
	return k.changeRoot(ctx, change)
}

func thresholds(role string, n int) map[string]int {
	if n == 0 {
		return nil
	}
	return map[string]int{role: n}
}

// Revoke removes a key, or all keys of the holder with that name, from every role. threshold is the new threshold
// of role; 0 keeps the current one.
func (k *Keys) Revoke(ctx context.Context, key, role string, threshold int) (Result, error) {
	ids := k.HeldBy(key)
	if len(ids) == 0 {
		ids = []string{key}
	}
	var fromRoot []string
	fromRoles := map[string][]string{}
	for _, id := range ids {
		delegated, err := k.Repo.RolesOf(id)
		if err != nil {
			return Result{}, err
		}
		inRoot, err := k.Repo.InRoot(id)
		if err != nil {
			return Result{}, err
		}
		if inRoot || len(delegated) == 0 { // stageRoot reports an unknown key
			fromRoot = append(fromRoot, id)
		}
		for _, name := range delegated {
			fromRoles[name] = append(fromRoles[name], id)
		}
	}
	var staged signing.Staged
	var err error
	if len(fromRoot) > 0 {
		c := signing.RootChange{Revoke: fromRoot}
		if threshold > 0 && len(fromRoles) == 0 {
			c.Threshold = thresholds(role, threshold)
		}
		if staged, err = k.stageRoot(c); err != nil {
			return Result{}, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(fromRoles)) {
		c := signing.DelegationChange{Role: name, Revoke: fromRoles[name]}
		if name == role {
			c.Threshold = threshold
		}
		if staged, err = k.Repo.ChangeDelegation(staged, c, time.Now()); err != nil {
			return Result{}, err
		}
	}
	return k.submit(ctx, staged)
}

// Rotate replaces this machine's key for a role. With RoleOnline it replaces the nodes' online key, and
// after a restore also names the cluster's CA.
func (k *Keys) Rotate(ctx context.Context, role string) (Result, error) {
	switch role {
	case RoleOnline:
		var status api.TrustStatus
		if err := k.Client.Do(ctx, http.MethodPost, "/v1/trust/online-key", nil, &status); err != nil {
			return Result{}, err
		}
		public, err := x509.ParsePKIXPublicKey(status.NextOnlineKey)
		if err != nil {
			return Result{}, err
		}
		change := signing.RootChange{Online: public, CA: restoredCA(&status)}
		r, err := k.changeRoot(ctx, change)
		r.CA = change.CA
		return r, err
	case roleRoot, trust.RoleTargets:
		old, next, err := k.replace(role)
		if err != nil {
			return Result{}, err
		}
		change := signing.RootChange{Grant: map[string][]crypto.PublicKey{role: {next}}, Revoke: []string{old}}
		if holder := k.Repo.Holders()[old]; holder != "" {
			id, err := keyID(next)
			if err != nil {
				return Result{}, err
			}
			change.Holders = map[string]string{id: holder}
		}
		return k.changeRoot(ctx, change)
	}
	// A delegated role is signed again with the new key, in the same change.
	old, next, err := k.replace(role)
	if err != nil {
		return Result{}, err
	}
	c := signing.DelegationChange{Role: role, Grant: []crypto.PublicKey{next}, Revoke: []string{old}}
	staged, err := k.Repo.ChangeDelegation(signing.Staged{}, c, time.Now())
	if err != nil {
		return Result{}, err
	}
	if staged, err = k.renewRole(ctx, staged, role); err != nil {
		return Result{}, err
	}
	return k.submit(ctx, staged)
}

// replace creates a successor for the first of this machine's keys of a role. Each change
// replaces one key.
func (k *Keys) replace(role string) (old string, next crypto.PublicKey, err error) {
	mine, err := k.Held(role)
	if err != nil {
		return "", nil, err
	}
	for _, key := range mine {
		if key.Command { // its successor would be a file
			return "", nil, api.Errorf(api.CodeInvalid, "the key %s of the role %s is held by an external signing program, so its replacement cannot be created here", key.Name, role).
				WithHint("add another with redflag keys new --command and keys add or keys delegate, then: redflag keys revoke %s", key.ID)
		}
		if key.Name != "" {
			created, err := signing.NewKey(k.Dir, fmt.Sprintf("%s-%s", role, time.Now().UTC().Format("20060102-150405")), k.New)
			return key.ID, created.Public, err
		}
	}
	return "", nil, api.Errorf(api.CodeNotFound, "there is no key of the role %s in %s", role, k.Dir).
		WithHint("run this on a machine that holds one; redflag keys status lists them")
}

// Held returns the keys of a role that this machine has.
func (k *Keys) Held(role string) ([]signing.Key, error) {
	roles, err := trust.Roles(k.Repo.Root(), k.Repo.Targets())
	if err != nil {
		return nil, err
	}
	mine, err := k.Repo.Keys()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(roles, func(r trust.RoleStatus) bool { return r.Role == role })
	if i < 0 {
		return nil, nil
	}
	return slices.DeleteFunc(mine, func(key signing.Key) bool { return !slices.Contains(roles[i].Keys, key.ID) }), nil
}

// Renew extends the expiry of root, targets or a delegated role.
func (k *Keys) Renew(ctx context.Context, role string) (Result, error) {
	var staged signing.Staged
	var err error
	switch role {
	case roleRoot:
		return k.changeRoot(ctx, signing.RootChange{})
	case trust.RoleTargets:
		staged, err = k.Repo.RenewTargets(staged, time.Now())
	default:
		staged, err = k.renewRole(ctx, staged, role)
	}
	if err != nil {
		return Result{}, err
	}
	return k.submit(ctx, staged)
}

// RenewTopLevel extends the expiry of root and targets in one change. It also returns when the new root expires.
func (k *Keys) RenewTopLevel(ctx context.Context) (r Result, until time.Time, err error) {
	staged, err := k.Repo.RenewTopLevel(time.Now())
	if err != nil {
		return r, until, err
	}
	until, err = trust.ExpiryOf(roleRoot, staged.Root)
	if err != nil {
		return r, until, err
	}
	r, err = k.submit(ctx, staged)
	return r, until, err
}

// renewRole adds the next metadata of a delegated role to staged.
func (k *Keys) renewRole(ctx context.Context, staged signing.Staged, role string) (signing.Staged, error) {
	files, err := publish.Delegated(ctx, k.Client, k.Repo)
	if err != nil {
		return staged, err
	}
	return k.Repo.RenewRole(staged, role, files[role], time.Now())
}

// Delegate changes which keys may sign a product.
func (k *Keys) Delegate(ctx context.Context, change signing.DelegationChange) (Result, error) {
	version, err := k.versionInForce(ctx, trust.RoleTargets)
	if err != nil {
		return Result{}, err
	}
	if k.Repo.HasDelegation(change, version, time.Now()) {
		return Result{Unchanged: true}, nil
	}
	staged, err := k.Repo.ChangeDelegation(signing.Staged{}, change, time.Now())
	if err != nil {
		return Result{}, err
	}
	return k.submit(ctx, staged)
}

func (k *Keys) changeRoot(ctx context.Context, c signing.RootChange) (Result, error) {
	staged, err := k.stageRoot(c)
	if err != nil {
		return Result{}, err
	}
	return k.submit(ctx, staged)
}

// stageRoot returns the next root, and new targets metadata if the current one would not be valid
// under that root.
func (k *Keys) stageRoot(c signing.RootChange) (signing.Staged, error) {
	root, err := k.Repo.ChangeRoot(c, time.Now())
	if err != nil {
		return signing.Staged{}, err
	}
	return k.Repo.Restage(signing.Staged{Root: root}, time.Now())
}

// submit keeps staged metadata for the next signer, or sends it if enough keys have signed.
func (k *Keys) submit(ctx context.Context, staged signing.Staged) (Result, error) {
	var unchecked bool
	if staged.Root != nil || staged.Targets != nil {
		var err error
		if unchecked, err = k.checkCopy(ctx); err != nil {
			return Result{}, err
		}
	}
	dir := signing.StagedDir(k.Dir)
	aside, err := k.setAside(dir)
	if err == nil {
		err = staged.Write(dir)
	}
	if err != nil {
		return Result{}, err
	}
	r, err := Standing(k.Repo, staged, dir)
	if err == nil && r.Complete() {
		r, err = k.Push(ctx, staged, dir)
	}
	r.SetAside, r.Unchecked = aside, unchecked
	return r, err
}

// setAside moves staged metadata that waits for a signer out of the way, and returns where it is now. A refusal
// could hold up a revocation.
func (k *Keys) setAside(dir string) (string, error) {
	waiting, _ := signing.ReadStaged(dir) // what cannot be read cannot be signed either
	standings, _ := k.Repo.Standings(waiting)
	inForce, err := k.Repo.Standings(signing.Staged{Root: k.Repo.Root(), Targets: k.Repo.Targets()})
	waits := func(s signing.Standing) bool { // unless another signer has pushed a copy
		return !s.Complete() && !slices.ContainsFunc(inForce, func(o signing.Standing) bool { return o.File == s.File && o.Version >= s.Version })
	}
	if err != nil || !slices.ContainsFunc(standings, waits) {
		return "", err
	}
	aside, err := os.MkdirTemp(k.Dir, "staged.replaced-")
	if err != nil {
		return "", err
	}
	return aside, waiting.Write(aside)
}

// Standing reports which keys have signed staged metadata, and which can still sign.
func Standing(repo *signing.Repository, staged signing.Staged, dir string) (Result, error) {
	standings, err := repo.Standings(staged)
	return Result{Dir: dir, Standings: standings}, err
}

// Push sends the staged metadata of a directory to the cluster, and removes it there. If not
// enough keys have signed, it returns the result of Standing and an error.
func (k *Keys) Push(ctx context.Context, staged signing.Staged, dir string) (Result, error) {
	r, err := Standing(k.Repo, staged, dir)
	if err != nil {
		return r, err
	}
	if !r.Complete() {
		return r, api.Errorf(api.CodeConflict, "not enough keys have signed").WithHint("pass %s to the next signer, for redflag keys sign", dir)
	}
	if err := publish.Push(api.WithCorrelation(ctx, ""), k.Client, k.Repo, staged); err != nil {
		return r, err
	}
	r.Sent = true
	return r, signing.RemoveStaged(dir)
}

// restoredCA returns the CA that a restored cluster asks the root to name, or nil. It is named as of the
// restore: that is later than every lost CA, and earlier than any that replaces it, whatever this machine's clock says.
func restoredCA(status *api.TrustStatus) *trust.NamedCA {
	if len(status.CA) != ed25519.PublicKeySize {
		return nil
	}
	return &trust.NamedCA{Key: status.CA, At: time.UnixMilli(min(status.MinVersion, time.Now().UnixMilli()))}
}
