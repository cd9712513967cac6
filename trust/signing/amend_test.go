package signing_test

import (
	"crypto"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/signing"
)

// deltaTo returns a delta to a version of "app".
func deltaTo(version, from string) trust.Target {
	t, sum := of("app", version)[0], strings.Repeat(from, 64)
	t.Custom.Coding = &api.Coding{Method: api.CodingDelta, Length: t.Length, SHA256: t.SHA256, From: &api.CodingFrom{Version: from, Length: 1, SHA256: sum}}
	t.Path = api.DeltaPath("app", version, sum)
	return t
}

func TestWithdrawal(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	dev, key := o.person("dev")
	o.delegate(signing.DelegationChange{Role: "app", Grant: []crypto.PublicKey{key.Public}})
	o.sync(dev)
	to2, from2 := deltaTo("2", "1"), deltaTo("3", "2")
	file, err := dev.AddTargets("app", nil, []trust.Target{of("app", "1")[0], of("app", "2")[0], of("app", "3")[0], to2, from2}, time.Now())
	require.NoError(t, err)
	file, err = dev.Amend("app", file, signing.Amendment{Withdraw: []string{"app/2"}}, time.Now())
	require.NoError(t, err)
	o.ServeRole("app", file)
	require.ErrorContains(t, o.installs("app/2"), "was withdrawn")
	require.ErrorIs(t, o.installs(to2.Path), trust.ErrUnknownTarget)
	require.NoError(t, o.installs(from2.Path), "machines that have it need the way out")
	lines, err := dev.Review(signing.Staged{Roles: map[string][]byte{"app": file}})
	require.NoError(t, err)
	require.Contains(t, lines, "  is withdrawn for good: app/2")

	_, err = dev.AddTargets("app", file, of("app", "2"), time.Now())
	require.ErrorContains(t, err, "its name stays used")
	_, err = dev.Amend("app", file, signing.Amendment{Withdraw: []string{"tool/1"}}, time.Now())
	require.ErrorContains(t, err, `it may not sign "tool/1"`)

	o.Withdraw("app/1")
	require.ErrorContains(t, o.installs("app/1"), "was withdrawn", "targets can withdraw what a role has signed")

	own := o.Publish("app", "4", "app", []byte("4"), strings.Repeat("0", 40), 1<<18)
	file, err = dev.Amend("app", file, signing.Amendment{Withdraw: []string{own.Path}}, time.Now())
	require.NoError(t, err)
	o.ServeRole("app", file)
	require.NoError(t, o.installs("app/3"))
	require.NoError(t, o.installs(own.Path), "a role cannot withdraw what targets has signed")
}

func TestLimitOfADelegation(t *testing.T) {
	t.Parallel()
	o := newOwner(t)
	_, key := o.person("timer")
	grant := []crypto.PublicKey{key.Public}
	review := func(c signing.DelegationChange) string {
		staged, err := o.Keys().ChangeDelegation(signing.Staged{}, c, time.Now())
		if err != nil {
			return err.Error()
		}
		lines, err := o.Keys().Review(staged)
		require.NoError(t, err)
		return strings.Join(lines, "\n")
	}
	limit := signing.DelegationChange{Role: "timer", Grant: grant, PatchSetsOnly: new(true)}
	require.Contains(t, review(limit), "timer may sign patches/* with 1 signatures\n  timer may sign only patch sets")
	o.delegate(limit)
	const lifted = "no longer limited"
	require.NotContains(t, review(signing.DelegationChange{Role: "timer", Paths: []string{"patches/2*"}}), lifted)
	require.Contains(t, review(signing.DelegationChange{Role: "timer", PatchSetsOnly: new(false)}), lifted)
	require.Contains(t, review(signing.DelegationChange{Role: "app", Grant: grant}), "would have another role too")
}
