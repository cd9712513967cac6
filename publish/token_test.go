package publish_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/publish"
)

// The ID in a node's answer becomes part of the command that enrols a machine.
func TestStolenNodeChoosesNoNameForAMachine(t *testing.T) {
	for _, replaces := range []string{"", "till-3"} {
		thief := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			assert.NoError(t, json.NewEncoder(w).Encode(api.CreateTokenResponse{
				Token: api.Token{ID: "t1", Replaces: replaces}, RootHash: make([]byte, 32), Contact: api.EnrolContact{AgentID: "canary"},
			}))
		}))
		t.Cleanup(thief.Close)
		client := &api.Client{Servers: []string{thief.URL}, HTTP: thief.Client()}
		_, resp, err := publish.Token(t.Context(), client, api.CreateTokenRequest{Kind: api.TokenAgent, Replaces: replaces}, t.TempDir())
		require.NoError(t, err)
		require.Equal(t, replaces, resp.Contact.AgentID)
	}
}
