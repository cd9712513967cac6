package deltas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
)

func TestOneSiteCannotWithdrawADeltaFromOthers(t *testing.T) {
	r := replicatest.New(t)
	for _, id := range []string{"a1", "a2", "b1", "c1"} {
		r.Enrol(id)
	}
	d := &Deltas{cfg: Config{Replica: r.Replica, SiteOf: func(agent string) string { return agent[:len(agent)-1] }}}
	oneSite, twoSites := &record{FailedOn: []string{"a1", "a2"}}, &record{FailedOn: []string{"a1", "b1"}}
	require.True(t, d.failedFor(oneSite, "a2"))
	require.False(t, d.failedFor(oneSite, "c1"))
	require.True(t, d.failedFor(twoSites, "c1"))
	r.Must(state.TypeRevokeAgent, state.RevokeAgent{ID: "a1"})
	require.False(t, d.failedFor(twoSites, "a2"))
}
