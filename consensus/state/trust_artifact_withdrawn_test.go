package state

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// withdraws returns the entry with which a role withdraws a version.
func withdraws(r *rig, role, path string) PutTrust {
	file := fmt.Appendf(nil, `{"signed":{"version":%d,"x-redflag-withdrawn":[%q]}}`, r.TrustVersions()[role]+1, path)
	return NewRoleUpdate(role, api.RoleUpdate{Targets: file})
}

func TestWithdrawnVersion(t *testing.T) {
	g := govern(t)
	put := func(role, path string) {
		e := withdraws(g.rig, role, path)
		file := e.Roles[role].Bytes
		if role == RoleTargets {
			file = e.Targets.Bytes
		}
		require.NoError(t, g.proposes(g.request(g.founder, "PUT", "/v1/trust/roles/"+role, api.RoleUpdate{Targets: file}), e))
	}
	g.installs("r2")
	g.must(lease("a1", "r2:a1"), report("a1", says("done", "r2:a1", api.StateSucceeded)))
	require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(withdraws(g.rig, RoleTargets, "app/1.0.0")).Err()), "a node cannot do it")

	signed := api.RoleUpdate{Targets: []byte(`{"signed":{"version":1,"targets":{"app/1.0.0":{"custom":{"name":"app","version":"1.0.0"}}}}}`)}
	require.NoError(t, g.proposes(g.request(g.founder, "PUT", "/v1/trust/roles/app", signed), NewRoleUpdate("app", signed)))
	put("timer", "app/1.0.0")
	require.False(t, g.IsWithdrawn("app", "1.0.0"), "another role has signed it")
	require.NotEmpty(t, g.Assignments())

	put(RoleTargets, "app/1.0.0")
	require.Empty(t, g.Artifacts())
	require.Len(t, g.WithdrawnArtifacts(), 1)
	require.Empty(t, g.Assignments())
	require.Equal(t, api.StateCancelled, g.state("r2:a2"))
	require.Empty(t, g.Pending("a2", nil, 10))
	require.Empty(t, g.DesiredVersions("a2", nil, false))
	before := g.Assignments()
	put(RoleTargets, "app/1.0.0")
	require.Equal(t, before, g.Assignments())
}
