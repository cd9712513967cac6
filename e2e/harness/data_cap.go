package harness

import "strings"

// FinishOnceAffordable is Finish for a rollout that does not fit into the allowance of an agent. It calls waiting
// when the command waits for that reason, and then raises the limit.
func (m *Mesh) FinishOnceAffordable(agent string, waiting func(), args ...string) Command {
	m.T.Helper()
	var r Rollout
	m.RunJSON(&r, append(args, "--to", "agent:"+agent, "--no-retry")...)
	m.Eventually("the command waits for the allowance", func() bool {
		return strings.Contains(m.Run("commands", "show", r.ID+":"+agent), "has no room for a download")
	})
	waiting()
	m.Run("settings", "set", "site.monthly_limit=1GB", "--agent", agent)
	return m.CommandOf(m.AwaitRollout(r.ID), agent)
}
