package rollouts

import (
	"cmp"
	"time"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/waits"
)

var commandColumns = []string{"COMMAND", "WHAT", "STATE", "SINCE", "REASON"}

// commandRow puts a wait into notes. A result stays in its row, where grep finds it with the machine.
func commandRow(c api.Command, notes *cli.Footnotes) []string {
	state := cli.StateText(c.State)
	if c.State == api.StateRunning && c.Phase != "" {
		state = string(c.Phase)
	}
	since := "-"
	if steps := c.Timeline(); len(steps) > 0 {
		since = steps[len(steps)-1].At.Local().Format("2006-01-02 15:04 MST")
	}
	reason := commandReason(c)
	if c.Wait != nil && c.Wait.Code != waits.NoNode && !c.State.Terminal() { // a node that is cut off tells results as waits
		reason = notes.Mark(reason)
	}
	return []string{c.ID, whatCell(c.Kind, c.Artifact, c.Version), state, since, cli.OrDash(reason)}
}

// commandCSV writes states as JSON has them, because programs read both.
func commandCSV(r *cli.Row, c api.Command) {
	wait, transfer := cmp.Or(c.Wait, &api.Wait{}), cmp.Or(c.Transfer, &api.Transfer{})
	r.Add("command", c.ID)
	r.Add("rollout", c.RolloutID)
	r.Add("agent", c.AgentID)
	r.Add("region", c.Region)
	r.Add("kind", c.Kind)
	r.Add("artifact", c.Artifact)
	r.Add("version", c.Version)
	r.Add("state", c.State)
	r.Add("phase", c.Phase)
	r.Add("created_at", c.CreatedAt)
	r.Add("started_at", c.StartedAt)
	r.Add("ended_at", c.EndedAt)
	r.Add("from_peers", transfer.FromPeers)
	r.Add("from_nodes", int64(cli.FromNodes(*transfer)))
	r.Add("reason", commandReason(c))
	r.Add("wait_code", wait.Code)
	r.Add("wait_ends_by", wait.EndsBy)
	r.Add("not_before", wait.NotBefore)
}

// commandReason says why a command waits, or why it has not succeeded.
func commandReason(c api.Command) string {
	switch {
	case c.Late != nil && (c.Late.Failure == nil || c.Late.Failure.Class != api.ErrorDeadline): // that would be no news
		return "late result: " + lateText(c.Late)
	case c.Failure != nil:
		return c.Failure.String()
	case c.ReplacedBy != "":
		return "replaced by " + c.ReplacedBy
	case c.Log.KeptBack():
		return keptReason(c.Log.Patches)
	}
	return waitText(c)
}

// waitText says why a command waits, in the operator's zone. A command without a Wait may still have a sentence.
func waitText(c api.Command) string { return cmp.Or(c.Wait.In(time.Local), c.Waiting) }
