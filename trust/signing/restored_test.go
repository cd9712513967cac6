package signing_test

import (
	"crypto"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust"
	"redflag/trust/signing"
)

func TestOnlyARenewalSkipsVersions(t *testing.T) {
	now := time.Now()
	r := initKeys(t, t.TempDir(), now)
	require.ErrorContains(t, r.SkipTo(now.Add(48*time.Hour).UnixMilli(), now), "restored on")
	require.NoError(t, r.SkipTo(now.UnixMilli(), now))
	requireVersions(t, r, add(t, r, "1"), 2, "1")
	renewed, err := r.RenewTargets(signing.Staged{}, now)
	require.NoError(t, err)
	requireVersions(t, r, renewed.Targets, now.UnixMilli(), "1")
}

func TestSignersKeepEveryRoot(t *testing.T) {
	dir := t.TempDir()
	r := initKeys(t, dir, time.Now())
	var roots [][]byte
	for range 3 {
		root, err := r.ChangeRoot(signing.RootChange{}, time.Now())
		require.NoError(t, err)
		require.NoError(t, r.CommitRoot(root))
		roots = append(roots, root)
	}
	require.NoError(t, os.Remove(filepath.Join(dir, "2.root.json"))) // released versions did not keep it
	_, err := r.RootsAfter(1)
	require.ErrorContains(t, err, "lost version 2 of the root")
	require.Error(t, r.KeepRoots(func(int64) ([]byte, error) { return roots[2], nil }), "that is not the second root")
	require.NoError(t, r.KeepRoots(func(version int64) ([]byte, error) { return roots[version-2], nil }))
	kept, err := r.RootsAfter(1)
	require.NoError(t, err)
	require.Equal(t, roots, kept)
}

// After a restore an old copy of the keys can sign the highest version, with a key that was revoked since.
func TestOldCopyDoesNotReviveAKey(t *testing.T) {
	o := newOwner(t)
	dev, key := o.person("dev")
	_, spare := o.person("spare")
	o.delegate(signing.DelegationChange{Role: "app", Grant: []crypto.PublicKey{key.Public, spare.Public}})
	o.sync(dev)
	first, err := dev.AddTargets("app", nil, of("app", "1"), time.Now())
	require.NoError(t, err)
	o.ServeRole("app", first)
	require.NoError(t, o.installs("app/1"))
	old := owner{o.Clone(t), t, o.agent}
	o.delegate(signing.DelegationChange{Role: "app", Revoke: []string{key.ID}})
	o.ServeRole("app", first)
	require.ErrorIs(t, o.installs("app/1"), trust.ErrSignature)

	require.NoError(t, old.Keys().SkipTo(time.Now().UnixMilli(), time.Now()))
	old.delegate(signing.DelegationChange{Role: "app"})
	old.ServeRole("app", first)
	old.ServeRole("app", first) // the snapshot of a restored cluster is newer too
	require.ErrorContains(t, old.installs("app/1"), "has seen the revocation", "a file that it has stored")
	second, err := dev.AddTargets("app", first, of("app", "2"), time.Now())
	require.NoError(t, err)
	old.ServeRole("app", second)
	require.ErrorIs(t, old.installs("app/2"), trust.ErrSignature)
	own := old.Publish("own", "1", "own", []byte("1"), "0123456789abcdef0123456789abcdef01234567", 1<<18)
	require.NoError(t, old.installs(own.Path), "the other keys stay valid")

	old.delegate(signing.DelegationChange{Role: "app", Revoke: []string{key.ID}})
	old.delegate(signing.DelegationChange{Role: "app", Grant: []crypto.PublicKey{key.Public}})
	old.ServeRole("app", second)
	require.NoError(t, old.installs("app/2"), "the owner has granted it again")
}

func TestOldCopyDoesNotReviveAKeyOfTheRoot(t *testing.T) {
	o := newOwner(t)
	change := func(o owner, c signing.RootChange) {
		root, err := o.Keys().ChangeRoot(c, time.Now())
		require.NoError(t, err)
		require.NoError(t, o.Keys().CommitRoot(root))
		version, err := trust.RootVersion(root)
		require.NoError(t, err)
		o.Put(fmt.Sprintf("%d.root.json", version), root)
	}
	thief, key := o.person("thief")
	change(o, signing.RootChange{Grant: map[string][]crypto.PublicKey{"targets": {key.Public}}})
	require.NoError(t, thief.CommitRoot(o.Keys().Root()))
	old := owner{o.Clone(t), t, o.agent}
	change(o, signing.RootChange{Revoke: []string{key.ID}})
	require.NoError(t, o.agent.Refresh(t.Context(), o.Fetch))

	require.NoError(t, old.Keys().SkipTo(time.Now().UnixMilli(), time.Now()))
	change(old, signing.RootChange{})
	change(old, signing.RootChange{})
	forged, err := thief.AddTarget(nil, of("app", "6")[0], time.Now())
	require.NoError(t, err)
	require.NoError(t, old.Keys().Commit(forged))
	old.ServeRole("none", forged)
	require.ErrorContains(t, old.installs("app/6"), "has seen the revocation")
}
