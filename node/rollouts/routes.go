package rollouts

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (ro *Rollouts) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/mesh/archive", web.Nodes, web.WithBody(ro.MeshArchive)),
		{Pattern: "GET /v1/metrics/updates", Caller: web.Operators, Handler: ro.UpdateMetrics, Doc: web.Doc{
			ID: "getUpdateMetrics", Summary: "The results of commands over time",
			Out: api.UpdateMetrics{}, Query: []string{"from", "to", "step", "by"},
		}},
		{Pattern: "GET /v1/pool", Caller: web.Operators, Handler: ro.ShowPool, Doc: web.Doc{
			ID: "getPool", Summary: "The agents of the pool, in order of preference",
			Out: api.Pool{}, Query: []string{"region"},
		}},
		{Pattern: "GET /v1/pool/tasks", Caller: web.Operators, Handler: web.With(web.PageLimit, ro.ListPoolTasks), Doc: web.Doc{
			ID: "listPoolTasks", Summary: "A page of pool tasks, newest first",
			Out: web.Page[api.PoolTask]{}, Query: web.Paged(),
		}},
		{Pattern: "POST /v1/pool/tasks", Caller: web.Operators, Handler: web.WithBody(ro.CreatePoolTask), Doc: web.Doc{
			ID: "createPoolTask", Summary: "Give a task to an agent of the pool. Repeating a request with the same id has no effect.",
			In: api.PoolTaskRequest{}, Out: api.PoolTask{},
		}},
		{Pattern: "GET /v1/upcoming", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.SelectorOf, ro.Upcoming), Doc: web.Doc{
			ID: "getUpcoming", Summary: "Which machines will change or reboot within a time, and what waits for a person",
			Out: api.Upcoming{}, Query: []string{"select", "within"},
		}},
		{Pattern: "GET /v1/rollouts", Caller: web.Operators, Sight: web.Scoped, Handler: ro.List, Doc: web.Doc{
			ID: "listRollouts", Summary: "A page of rollouts, newest first",
			Out: web.Page[api.Rollout]{}, Query: web.Paged(),
		}},
		{Pattern: "POST /v1/rollouts", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(ro.Create), Doc: web.Doc{
			ID: "createRollout", Summary: "Create a rollout",
			In: api.CreateRolloutRequest{}, Out: api.Rollout{}, Once: true,
		}},
		{Pattern: "GET /v1/rollouts/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: ro.Show, Doc: web.Doc{
			ID: "getRollout", Summary: "One rollout",
			Out: api.Rollout{},
		}},
		{Pattern: "POST /v1/rollouts/{id}/cancel", Caller: web.Operators, Sight: web.Scoped, Handler: ro.Cancel, Doc: web.Doc{
			ID: "abortRollout", Summary: "Abort a rollout for good, with its catch-up rollouts and the other rollouts of its version, except earlier ones that have finished: cancel waiting commands, and request agents to stop running ones",
			Out: api.Rollout{},
		}},
		{Pattern: "POST /v1/rollouts/{id}/pause", Caller: web.Operators, Sight: web.Scoped, Handler: ro.Pause, Doc: web.Doc{
			ID: "pauseRollout", Summary: "Pause a rollout, with its catch-up rollouts: no further machine begins its change. The id can also be the name of an artifact.",
			In: api.ChangeRolloutRequest{}, Out: api.Rollout{},
		}},
		{Pattern: "POST /v1/rollouts/{id}/resume", Caller: web.Operators, Sight: web.Scoped, Handler: ro.Resume, Doc: web.Doc{
			ID: "resumeRollout", Summary: "Resume a paused or halted rollout",
			In: api.ChangeRolloutRequest{}, Out: api.Rollout{},
		}},
		{Pattern: "POST /v1/rollouts/{id}/rollback", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(ro.RollBack), Doc: web.Doc{
			ID: "rollBackRollout", Summary: "Return the agents that have the version of a rollout to the previous version, and end the rollout for them",
			In: api.RollbackRequest{}, Out: api.Rollout{},
		}},
		{Pattern: "POST /v1/rollouts/{id}/retry", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(ro.Retry), Doc: web.Doc{
			ID: "retryRollout", Summary: "Create a rollout that repeats this one for all agents on which it failed",
			In: api.RetryRequest{}, Out: api.Rollout{},
		}},
		{Pattern: "GET /v1/commands", Caller: web.Operators, Sight: web.Scoped, Handler: ro.ListCommands, Doc: web.Doc{
			ID: "listCommands", Summary: "A page of commands, newest rollout first, archived commands last",
			Out: web.Page[api.Command]{}, Query: web.Paged("rollout", "agent", "artifact", "correlation", "state", "failed", "reads", "class", "since", "until"),
		}},
		{Pattern: "GET /v1/commands/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: ro.ShowCommand, Doc: web.Doc{
			ID: "getCommand", Summary: "One command with its timeline and execution log",
			Out: api.CommandDetail{},
		}},
		{Pattern: "POST /v1/commands/{id}/cancel", Caller: web.Operators, Sight: web.Scoped, Handler: ro.CancelCommand, Doc: web.Doc{
			ID: "cancelCommand", Summary: "Cancel a command",
			Out: api.Command{},
		}},
		{Pattern: "POST /v1/commands/{id}/retry", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(ro.RetryCommand), Doc: web.Doc{
			ID: "retryCommand", Summary: "Retry a failed command, as a new rollout",
			In: api.RetryRequest{}, Out: api.Rollout{},
		}},
	}
}
