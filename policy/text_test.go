package policy

import (
	"bytes"
	"crypto"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust/online"
	"redflag/trust/signing"
)

// delegate changes the role for patch sets.
func delegate(t *testing.T, repo *signing.Repository, change signing.DelegationChange) {
	t.Helper()
	change.Role = "patches"
	change.PatchSetsOnly = new(true)
	staged, err := repo.ChangeDelegation(signing.Staged{}, change, time.Now())
	require.NoError(t, err)
	require.NoError(t, repo.Commit(staged.Targets))
}

// newCluster returns the keys of a new cluster, with those of its timer.
func newCluster(t *testing.T) *signing.Repository {
	t.Helper()
	_, public, err := online.NewKey()
	require.NoError(t, err)
	repo, err := signing.Init(t.TempDir(), signing.Plan{Online: public}, signing.Options{}, time.Now())
	require.NoError(t, err)
	key, err := repo.NewKey("timer")
	require.NoError(t, err)
	delegate(t, repo, signing.DelegationChange{Grant: []crypto.PublicKey{key.Public}})
	return repo
}

func TestStolenNodeCannotChangeTheTextOfAPolicy(t *testing.T) {
	repo := newCluster(t)
	p := &Policy{Name: "monthly", File: "/etc/monthly.yaml", Text: "except: scale\n"}
	signed, err := signText(p, repo, nil)
	require.NoError(t, err)
	text, signers, err := Verify(signed, "monthly", repo)
	require.NoError(t, err)
	require.Equal(t, p.Text, text.Text)

	wider := &api.SignedPolicy{Content: bytes.Replace(signed.Content, []byte("scale"), []byte("other"), 1), Signatures: signed.Signatures}
	_, _, err = Verify(wider, "monthly", repo)
	require.ErrorContains(t, err, "not signed")
	_, _, err = Verify(signed, "weekly", repo)
	require.ErrorContains(t, err, `the policy "monthly"`)
	_, _, err = Verify(signed, "monthly", newCluster(t))
	require.ErrorContains(t, err, "not signed")

	again, err := signText(p, repo, wider)
	require.NoError(t, err)
	require.Contains(t, string(again.Content), "scale", "a timer signs only its own file")

	next, err := repo.NewKey("next")
	require.NoError(t, err)
	delegate(t, repo, signing.DelegationChange{Grant: []crypto.PublicKey{next.Public}, Revoke: signers})
	_, _, err = Verify(signed, "monthly", repo)
	require.ErrorContains(t, err, "revoked")
}

func TestTextOfAPolicyHasNoSecretAndALimit(t *testing.T) {
	repo := newCluster(t)
	p := &Policy{Name: "monthly", Text: "check: https://ops:hunter2@localhost/ok?token=hunter2\nexcept: scale # Password: hunter2\n"}
	text := textOf(p, repo)
	require.Equal(t, "check: https://localhost/ok\nexcept: scale # Password:\n", text.Text)
	require.True(t, text.Redacted)

	p.Text = strings.Repeat("# long\n", maxContent)
	_, err := signText(p, repo, nil)
	require.ErrorContains(t, err, "more than")
}
