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
