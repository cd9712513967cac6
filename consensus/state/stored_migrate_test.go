package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// The state contains no sentences once the cluster uses levelCodes: the texts of earlier versions
// become codes at the same entry on every node, whichever version wrote them.
func TestHaltReasonsBecomeCodes(t *testing.T) {
	const failed = "agents failed" // in the texts of all versions
	const reason = "wave 1: 9 of 9 finished " + failed + ", more than 20 %"
	for name, halts := range map[string]int{"of the first version": levelHaltWords - 1, "of the second version": levelCodes - 1, "of today": levelCodes} {
		r := town(t, 40)
		r.must(Announce{NodeID: "n1", Level: halts}, planned(rollout("r1", api.Selector{All: true}), api.Plan{MaxFailurePercent: 20}))
		for i := range 9 {
			r.ends(i, api.StateFailed)
		}
		require.Equal(t, api.RolloutHalted, r.rolloutState("r1"), name)
		r.must(firstNode, announce("n1", Level))
		r.reopened()
		got, _ := r.Rollout("r1")
		require.Equal(t, reason, got.Reason, name)
		for _, row := range r.rows() {
			require.NotContains(t, row, failed, name)
		}
		r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
		got, _ = r.Rollout("r1")
		require.Empty(t, got.Reason, name)
	}
}

// A registration token of a version that did not restrict labels still enrols machines that
// choose their own labels.
func TestOldTokensAllowLabels(t *testing.T) {
	r := newRig(t)
	mine := map[string]string{"floor": "3"}
	r.must(Announce{NodeID: "n1", Level: LevelTokenLimits - 2}, token("old", api.TokenAgent, 5, nil), firstNode, announce("n1", Level), token("new", api.TokenAgent, 5, nil))
	r.must(enrol("a1", "eu", "old", mine))
	r.refuses(api.CodeDenied, enrol("a2", "eu", "new", mine))
	got, _ := r.Agent("a1")
	require.Equal(t, mine, got.Labels)
}
