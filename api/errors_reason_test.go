package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReasonSurvivesTheWireAndARewording(t *testing.T) {
	sent := Errorf(CodeUnavailable, "other words").WithReason(ReasonNoRoom).WithHint("wait")
	body, err := json.Marshal(NewProblem(sent, ""))
	require.NoError(t, err)
	var got Problem
	require.NoError(t, json.Unmarshal(body, &got))
	require.Equal(t, ReasonNoRoom, ReasonOf(fmt.Errorf("fetch: %w", &got.Error)))
	require.Empty(t, ReasonOf(nil))
	require.Empty(t, ReasonOf(errors.New("another error")))
}

func TestReasonsOfReleasedVersions(t *testing.T) {
	for sent, want := range map[Error]Reason{
		{Code: CodeUnavailable, Message: "no node answers in region eu"}:               ReasonNoLink,
		{Code: CodeUnavailable, Message: "node n1: no room for content in the mirror"}: ReasonNoRoom,
		{Code: CodeConflict, Message: "n1 is the name of a node"}:                      ReasonNameOfNode,
		{Code: CodeConflict, Message: "n1 is the name of another machine"}:             "",
		{Code: CodeNotFound, Message: "there is no GET /v1/price here"}:                ReasonUnknownRoute,
		{Code: CodeNotFound, Message: "there is no rollout r-1"}:                       "",
		{Code: CodeInvalid, Message: `setting "agent.pol" is not known`}:               ReasonUnknownSetting,
	} {
		require.Equal(t, want, ReasonOf(&sent), sent.Message)
	}
}
