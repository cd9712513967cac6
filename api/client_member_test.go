package api

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// oldPoll is a poll as a strict node of an earlier version knows it.
type oldPoll struct {
	AgentVersion string `json:"agent_version"`
	Activity     string `json:"activity"`
	Progress     []struct {
		CommandID string   `json:"command_id"`
		Phase     Phase    `json:"phase"`
		Transfer  Transfer `json:"transfer"`
	} `json:"progress"`
	Machine         Machine `json:"machine"`
	LastIndex       uint64  `json:"last_index"`
	SettingsVersion uint64  `json:"settings_version"`
	Trust           struct {
		Authorities uint64 `json:"authorities"`
		Revoked     uint64 `json:"revoked"`
	} `json:"trust"`
}

// strictNode decodes requests as released nodes do.
type strictNode struct {
	into     any
	requests int
}

func (n *strictNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.requests++
	w := httptest.NewRecorder()
	if err := Decode(r.Body, n.into); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		err = json.NewEncoder(w).Encode(Errorf(CodeInvalid, "the body is not the JSON that %s wants: %v", r.URL.Path, err))
		return w.Result(), err
	}
	return w.Result(), nil
}

func TestMembersLeaveOutWhatANodeRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var old oldPoll
		node := &strictNode{into: &old}
		req := &PollRequest{
			LastIndex: 1<<63 + 1, Trust: TrustSeen{Revoked: 3, Region: "eu"}, Machine: Machine{Labels: map[string]string{"region": "north"}},
			Progress: []Progress{{CommandID: "a"}, {CommandID: "b", Waiting: "disk", Change: &Change{}}},
		}
		poll := func() (requests int) {
			node.requests = 0
			require.NoError(t, MemberClient(&http.Client{Transport: node}, "https://old").Do(t.Context(), http.MethodPost, "/poll", req, nil))
			return node.requests
		}
		require.Equal(t, 4, poll(), "one refusal for each of three fields")
		require.Equal(t, req.LastIndex, old.LastIndex)
		require.Equal(t, req.Machine, old.Machine, "a label is no field")
		require.Len(t, old.Progress, 2)
		require.EqualValues(t, 3, old.Trust.Revoked)
		require.Equal(t, 1, poll(), "the refusals are remembered")

		var upgraded PollRequest
		node.into = &upgraded
		time.Sleep(refusalLasts)
		require.Equal(t, 1, poll())
		require.Equal(t, "eu", upgraded.Trust.Region)
		require.Equal(t, *req, upgraded)
	})
}

func TestWhatCannotBeLeftOutIsAnError(t *testing.T) {
	node := &strictNode{into: &struct{}{}}
	h := &http.Client{Transport: node}
	err := MemberClient(h, "https://older").Do(t.Context(), http.MethodPost, "/announce", AnnounceRequest{}, nil)
	require.ErrorContains(t, err, "the node runs an earlier version")
	err = (&Client{HTTP: h, Servers: []string{"https://older"}}).Do(t.Context(), http.MethodPost, "/revoke", RevokeRequest{Reason: "stolen"}, nil)
	require.ErrorContains(t, err, `runs an earlier version, which does not know "reason"`, "an operator gets what was asked for, or an error")
	require.Equal(t, 2, node.requests)
}
