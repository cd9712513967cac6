package patches

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

const (
	timerName = "timer" // of its key, its operator and its directory in the stage
	timerRole = "patches"
)

// checkCluster returns an error if the timer was set up for another cluster than that of repo.
func (st stage) checkCluster(repo *signing.Repository) error {
	if !st.has(stagedFirstRoot) {
		return nil
	}
	first, err := os.ReadFile(st.path(stagedFirstRoot))
	if err != nil || bytes.Equal(first, repo.First()) {
		return err
	}
	old := st.dir
	if st.local {
		old += ", " + installedAt[stagedNotifyCredential] + " and all files in " + timerDir + "/"
	}
	return api.Errorf(api.CodeConflict, "cannot continue the setup: the existing patch timer belongs to another cluster (another RedFlag installation)").
		WithHint("to prepare a separate timer, pass --out with a new directory; or, if the other cluster no longer exists, delete %s", old)
}

// ensureTimerKey gives the timer a key that signs only patch sets, unless it has one. A revoked key gets a successor,
// and never its role back.
func (s *setup) ensureTimerKey(ctx context.Context, k *ceremony.Keys) error {
	roles, err := trust.Delegations(k.Repo.Targets())
	if err != nil {
		return err
	}
	if slices.ContainsFunc(roles, func(d trust.Delegation) bool { return d.Role == timerRole && !d.PatchSetsOnly }) {
		return api.Errorf(api.CodeConflict, "cannot continue the setup: the signing role %q, to which it would add the timer's key, may sign more than patch sets. That is unsafe, because the timer's key has no passphrase", timerRole).
			WithHint("limit that role to patch sets with redflag keys delegate %s --patch-sets-only, then repeat the setup", timerRole)
	}
	held, err := s.stage.heldKeys()
	if err != nil {
		return err
	}
	canSign := slices.ContainsFunc(held, func(key crypto.PublicKey) bool { return hasRole(roles, key) })
	pending := s.stage.has(stagedPendingKey)
	if canSign && !pending {
		s.sayf("the timer keeps its key for signing patch sets; no new key is needed")
		return s.stage.writeMetadata(k.Repo)
	}
	if len(held) > 0 && !pending {
		cli.Warn(s.cmd, "the timer's key is revoked, so the setup creates a new key",
			"if the old key was stolen, revoke the timer's credential too: find its name with redflag operator list, run redflag operator revoke NAME, and then repeat the setup")
	}
	return s.addTimerKey(ctx, k, roles)
}

func hasRole(roles []trust.Delegation, public crypto.PublicKey) bool {
	id := keyID(public)
	return slices.ContainsFunc(roles, func(d trust.Delegation) bool { return slices.Contains(d.Keys, id) })
}

// keyID returns the ID of a key in the metadata, or "" if it cannot have one.
func keyID(public crypto.PublicKey) string {
	key, err := metadata.KeyFromPublicKey(public)
	if err != nil {
		return ""
	}
	id, _ := key.ID()
	return id
}

func (s *setup) addTimerKey(ctx context.Context, k *ceremony.Keys, roles []trust.Delegation) error {
	key, err := s.stage.pendingKey()
	if err != nil {
		return err
	}
	if !hasRole(roles, key) {
		r, err := k.Delegate(ctx, signing.DelegationChange{Role: timerRole, Grant: []crypto.PublicKey{key}, PatchSetsOnly: new(true)})
		if err != nil || !r.Sent {
			return cmp.Or(err, needsSigners(r))
		}
	}
	s.sayf("gave the timer a key that signs only patch sets (listed as %q in redflag keys status)", timerRole)
	if err := s.stage.writeMetadata(k.Repo); err != nil {
		return err
	}
	if err := s.dropRevokedSets(ctx); err != nil {
		return err
	}
	return os.Remove(s.stage.path(stagedPendingKey))
}

// dropRevokedSets signs the role anew if a revoked key has signed it last. A run leaves that to a person.
func (s *setup) dropRevokedSets(ctx context.Context) error {
	dir := s.stage.path(timerName)
	repo, err := signing.Open(dir, signing.Options{})
	if err != nil {
		return err
	}
	files, err := publish.Delegated(ctx, s.client, repo)
	if err != nil || files[timerRole] == nil {
		return err
	}
	_, err = trust.CheckDelegated(repo.Targets(), timerRole, files[timerRole], time.Time{})
	if err == nil {
		return nil
	}
	timer := &ceremony.Keys{Client: s.client, Repo: repo, Dir: dir}
	if err := timer.Sync(ctx); err != nil {
		return err
	}
	r, err := timer.Renew(ctx, timerRole)
	if err != nil || !r.Sent {
		return cmp.Or(err, needsSigners(r))
	}
	cli.Warn(s.cmd, "the patch sets that the revoked key has signed stay invalid, so machines that have not installed them yet must wait for the next patch day",
		"find the unfinished rollouts of these patch sets with redflag rollout list, and end each with redflag rollout abort ID. To patch before the next patch day, sign a new set with redflag patches approve, then install it with redflag rollout create")
	return nil
}

func needsSigners(r ceremony.Result) error {
	return api.Errorf(api.CodeConflict, "the setup has not finished: authorising the timer's key needs further signatures, from other people who hold signing keys").
		WithHint("give the directory %s to the next key holder, who must run redflag keys sign --staged; then run redflag keys push, and repeat the setup", r.Dir)
}

func (st stage) writeMetadata(repo *signing.Repository) error {
	if err := st.write("timer/root.json", repo.Root()); err != nil {
		return err
	}
	if err := st.write("timer/targets.json", repo.Targets()); err != nil {
		return err
	}
	return st.write(stagedFirstRoot, repo.First())
}

// heldKeys returns the timer's public keys, both the installed and the staged ones.
func (st stage) heldKeys() (held []crypto.PublicKey, err error) {
	names, _ := fs.Glob(os.DirFS(st.dir), stagedKeys+"/*.pub") // the pattern is valid
	if st.local {
		names = append(names, stagedInstalledKeys)
	}
	for _, name := range names {
		text, err := os.ReadFile(st.path(name))
		if err != nil {
			return nil, err
		}
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			key, err := signing.ParsePublicKey(pem.EncodeToMemory(block))
			if err != nil {
				return nil, about("a key of the timer", err)
			}
			held = append(held, key)
		}
	}
	return held, nil
}

// pendingKey returns the key that an interrupted setup has created, or a new one. Each has a name of its own, so
// that it replaces none when it is installed.
func (st stage) pendingKey() (crypto.PublicKey, error) {
	text, err := os.ReadFile(st.path(stagedPendingKey))
	if err == nil {
		return signing.ParsePublicKey(text)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := os.RemoveAll(st.path(stagedKeys)); err != nil { // it may have half a key, or a revoked one
		return nil, err
	}
	name := timerName + "-" + strings.ToLower(rand.Text()[:8])
	key, err := signing.NewKey(st.path(timerName), name, signing.Options{})
	if err != nil {
		return nil, err
	}
	text, err = signing.MarshalPublicKey(key.Public)
	if err != nil {
		return nil, err
	}
	return key.Public, st.write(stagedPendingKey, text)
}
