package policy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestFirstRunNeedsAPersonIfOffOrLate(t *testing.T) {
	now := time.Now()
	after := func(age time.Duration, warning api.PolicyProblem) api.PolicyProblem {
		p := api.PolicyStatus{LastRun: now, PolicyReport: api.PolicyReport{Warnings: []api.PolicyProblem{warning}}}
		state, _ := FirstRun(&p, now.Add(age))
		return state
	}
	require.Equal(t, firstRunBegun, after(time.Minute, firstRunBegun))
	require.Equal(t, firstRunLate, after(2*time.Hour, firstRunBegun))
	require.Equal(t, timerIsOff, after(2*time.Hour, timerIsOff))
	require.Zero(t, after(2*time.Hour, api.PolicyProblem{Message: "from a run"}))
}
