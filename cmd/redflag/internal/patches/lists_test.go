package patches

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestListsSplitAtCommasAndSpaces(t *testing.T) {
	for _, list := range []string{"beta,gamma", "beta, gamma,", "beta gamma", "beta\u00a0gamma", "[beta, gamma]", "['beta,gamma']", "|\n  beta\n  gamma"} {
		p, err := readSaved(t, "when: daily\nexcept: "+list+"\nonly: "+list+"\nallow-remove: "+list)
		require.NoError(t, err, list)
		for _, got := range [][]string{p.Approval.Rule.Except, p.Approval.Rule.Only, p.Approval.Remove} {
			require.Equal(t, []string{"beta", "gamma"}, got, list)
		}
	}
	require.Equal(t, []string{"python[2,3]*", "g++"}, splitLists([]string{"python[2,3]*,g++"}))
	require.Equal(t, []string{""}, splitLists([]string{""}), "no pattern at all would select every package")
}

func TestAcceptanceOfAPackageThatNobodyHas(t *testing.T) {
	answers := map[string]string{"curl": `{"reported":1,"items":[{"name":"curl"}]}`, "opensl": `{"reported":1}`, "unreported": `{}`}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, answers[r.URL.Query().Get("name")]) }))
	t.Cleanup(node.Close)
	client := &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}
	require.Equal(t, []string{"opensl"}, notInstalled(t.Context(), client, api.Selector{All: true}, []string{"curl", "opensl", "unreported"}))
}
