package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const threeDays = 72 * time.Hour

// A result that comes after the deadline is in the history once, and changes neither the command's state nor its rollout.
func TestLateResult(t *testing.T) {
	for name, pass := range map[string]func(*rig){
		"after the rollout has expired": func(r *rig) { r.wait(threeDays) },
		"before the next Tick":          func(r *rig) { r.now = r.now.Add(threeDays) },
	} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 1)
			agent := agentName(0)
			id := api.CommandID("r1", agent)
			r.must(planned(version("r1", "2.0.0"), api.Plan{Timeout: api.Duration(time.Hour), Expiry: api.Duration(time.Hour)}), lease(agent, id))
			done := says("p2", id, api.StateSucceeded)
			done.At, done.Log = r.now.Add(time.Minute), &api.ExecutionLog{Stdout: "installed"}
			done.Inventory = &api.Inventory{At: done.At, Manager: "apt"}
			pass(r)
			_, cursor := r.EndedAfter("", 10)

			r.refuses(api.CodeConflict, report(agent, says("p1", id, api.StateRunning)))
			r.must(report(agent, done))
			rows := r.rows()
			r.must(report(agent, done))
			require.Equal(t, rows, r.rows(), "a repeated report counts once")
			r.refuses(api.CodeConflict, report(agent, fails("p3", id, api.ErrorInstall)))

			all, _ := r.EndedAfter("", 10)
			require.Len(t, all, 1)
			since, _ := r.EndedAfter(cursor, 10)
			require.Equal(t, all, since, "archives get it")
			c := all[0].Command
			require.Equal(t, api.StateTimedOut, c.State)
			require.Equal(t, &api.LateResult{State: api.StateSucceeded, At: done.At}, c.Late)
			require.Equal(t, "installed", c.Log.Stdout)
			inv, _ := r.Inventory(agent)
			require.Equal(t, "apt", inv.Manager)
			got, _ := r.Rollout("r1")
			require.Equal(t, map[api.State]int{api.StateSucceeded: 1}, got.Counts)
			_, failed, err := r.FailedOf("r1")
			require.NoError(t, err)
			require.Zero(t, failed)
			r.reopened()
		})
	}
}

// A version that has failed behind a cut is not installed again. One for which the time ran out is.
func TestLateFailurePreventsTheFollowUp(t *testing.T) {
	r := held(t, 3)
	r.must(version("r1", "2.0.0"))
	id := func(i int) string { return api.CommandID("r1", agentName(i)) }
	r.must(lease(agentName(0), id(0)), lease(agentName(1), id(1)))
	r.wait(10 * threeDays)
	bad := fails("p1", id(0), api.ErrorHealth)
	bad.At = r.now.Add(threeDays)
	r.must(report(agentName(0), bad))
	c, _ := r.Command(id(0))
	require.Equal(t, &api.LateResult{State: api.StateFailed, At: r.now, Failure: bad.Failure}, c.Late, "the machine's clock is ahead")
	r.must(report(agentName(1), fails("p1", id(1), api.ErrorDeadline)))
	r.refuses(api.CodeConflict, report(agentName(2), says("p1", id(2), api.StateSucceeded))) // it never had the command
	require.Equal(t, "2.0.0 by r1: the install failed", r.desired(0, "1.0.0"))
	require.Equal(t, "2.0.0 by r1", r.desired(1, "1.0.0"))
}
