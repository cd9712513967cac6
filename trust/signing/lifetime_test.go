package signing_test

import (
	"crypto"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust"
	"redflag/trust/signing"
)

func TestLifetimes(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now().UTC()
	r := initKeys(t, t.TempDir(), now)
	daysLeft := func(role string, file []byte) int {
		end, err := trust.ExpiryOf(role, file)
		require.NoError(t, err)
		return int(end.Sub(now).Round(day) / day)
	}
	// commit returns the days that root and targets have left after a change.
	commit := func(s signing.Staged, err error) []int {
		require.NoError(t, err)
		if s.Root != nil {
			require.NoError(t, r.CommitRoot(s.Root))
		}
		if s.Targets != nil {
			require.NoError(t, r.Commit(s.Targets))
		}
		return []int{daysLeft("root", r.Root()), daysLeft("targets", r.Targets())}
	}
	delegate := func(c signing.DelegationChange) []int { return commit(r.ChangeDelegation(signing.Staged{}, c, now)) }
	key, err := r.NewKey("timer")
	require.NoError(t, err)

	require.Equal(t, []int{365, 90}, delegate(signing.DelegationChange{Role: "patches", Grant: []crypto.PublicKey{key.Public}}))
	require.Equal(t, []int{365, 90}, commit(r.RenewTopLevel(now)), "there is no policy")

	now = now.Add(5 * day)
	require.Equal(t, []int{360, 360}, delegate(signing.DelegationChange{Role: "patches", PatchSetsOnly: new(true)}))
	now = now.Add(350 * day)
	require.Equal(t, []int{10, 90}, commit(r.RenewTargets(signing.Staged{}, now)), "a policy never shortens targets")
	now = now.Add(1000 * day)
	require.Equal(t, []int{400, 400}, commit(r.RenewTopLevel(now)), "both had expired")

	now = now.Add(day)
	published, err := r.AddTarget(nil, target("1.0.0", "one"), now)
	require.Equal(t, []int{399, 399}, commit(signing.Staged{Targets: published}, err))
	root, err := r.ChangeRoot(signing.RootChange{}, now)
	require.Equal(t, []int{399, 399}, commit(signing.Staged{Root: root}, err))
	staged, err := r.RenewRole(signing.Staged{}, "patches", nil, now)
	require.NoError(t, err)
	require.Equal(t, 90, daysLeft("patches", staged.Roles["patches"]))

	now = now.Add(-1000 * day)
	require.Equal(t, []int{400, 400}, commit(r.RenewTopLevel(now)), "the clock was wrong")
	require.Equal(t, []int{400, 90}, delegate(signing.DelegationChange{Role: "patches", Remove: true}))
}
