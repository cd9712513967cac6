package node

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestReaderWithAScopeSeesNoPolicyOfOthers(t *testing.T) {
	t.Parallel()
	r := start(t)
	r.member("till")
	r.member("other")
	problem := api.PolicyProblem{Message: "other has failed"}
	for name, agents := range map[string][]string{"both": {"till", "other"}, "other": {"other"}, "nobody": {"gone"}} {
		report := api.PolicyReport{File: "/other", Selector: api.Selector{Agents: agents}, Failure: problem, LeftOut: problem, Warnings: []api.PolicyProblem{problem}}
		require.NoError(t, r.operator.Do(t.Context(), http.MethodPut, "/v1/policies/"+name+"/report", report, nil))
	}
	var upcoming api.Upcoming
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/upcoming", nil, &upcoming))
	require.Len(t, upcoming.Policies, 3)

	sam := r.create(api.CreateOperatorRequest{ID: "sam", Role: api.OperatorViewer, Scope: &api.Selector{Agents: []string{"till"}}, TTL: api.Duration(time.Hour)})
	for _, path := range []string{"/v1/policies", "/v1/upcoming"} {
		var answer json.RawMessage
		require.NoError(t, sam.Do(t.Context(), http.MethodGet, path, nil, &answer))
		require.Contains(t, string(answer), "its last run has failed")
		require.NotRegexp(t, "other|nobody", string(answer), path)
	}
}
