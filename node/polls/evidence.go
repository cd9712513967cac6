package polls

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
	"redflag/internal/wire/ownversion"
	"redflag/internal/wire/protocol"
	"redflag/node/presence"
)

const (
	// maxProblem is the maximum length of the reason for a failed soak, in bytes.
	maxProblem = 1024
	// maxRepairs limits the entries that one poll can cause with the results of repairs. An agent lists these first.
	maxRepairs = 4
)

// takeSoaks ends the soaks of an agent that it has passed or failed, and lists the others in resp. It
// returns when the first of those can end, or zero. checks is true if the agent can check its machine.
func (pl *Polls) takeSoaks(ctx context.Context, seen *api.Presence, reports []api.SoakReport, checks bool, resp *api.PollResponse) (next time.Time, err error) {
	if err := pl.takeRepairs(ctx, seen.AgentID, reports); err != nil {
		return next, err
	}
	soaks := pl.replica.State().Soaks(seen.AgentID)
	if len(soaks) == 0 {
		return next, nil
	}
	for _, soak := range soaks {
		soak.Checked = soak.Checked && checks
		problem, known := judge(&soak, seen, reports)
		if problem == "" && (!known || seen.LastPoll.Before(soak.Until)) {
			continue
		}
		entry := endSoak(seen.AgentID, soak.Command.ID, problem)
		if _, err := pl.replica.Cluster.Propose(ctx, state.TypeEndSoak, entry); err != nil {
			return next, err
		}
		if problem != "" {
			pl.log.Warn("agent failed its soak", telemetry.KeyAgent, seen.AgentID, telemetry.KeyCommand, entry.CommandID, "problem", entry.Problem)
		}
	}
	for _, soak := range pl.replica.State().Soaks(seen.AgentID) { // an EndSoak extends the soak of an agent that was silent
		if soak.Checked && checks {
			resp.Soak = append(resp.Soak, soak.Command.ID)
		}
		if next.IsZero() || soak.Until.Before(next) {
			next = soak.Until
		}
	}
	return next, nil
}

// takeRepairs records what has come of the rollback with which a machine has answered a failed soak, even if the
// nodes had ended the soak without hearing of the failure.
func (pl *Polls) takeRepairs(ctx context.Context, agentID string, reports []api.SoakReport) error {
	for _, r := range reports[:min(len(reports), maxRepairs)] {
		entry := endSoak(agentID, r.CommandID, r.Problem)
		if r.Problem == "" || !pl.replica.State().ReplacesProblem(entry) {
			continue
		}
		if _, err := pl.replica.Cluster.Propose(ctx, state.TypeEndSoak, entry); err != nil {
			return err
		}
	}
	return nil
}

// followBreakages records that a broken machine works again. Until then it asks the agent, in resp, if others may be
// waiting for the machine's turn.
func (pl *Polls) followBreakages(ctx context.Context, seen *api.Presence, reports []api.SoakReport, resp *api.PollResponse) error {
	if seen.Protocol < protocol.Repairs {
		return nil
	}
	st := pl.replica.State()
	for _, b := range st.Breakages(seen.AgentID) {
		// A report without a problem answers only silence. Any other fault may be one that the node alone has seen.
		works := func(r api.SoakReport) bool {
			return r.CommandID == b.CommandID && (r.Repaired || (b.Lost && r.Problem == "")) && !presence.RestartsInALoop(seen)
		}
		switch {
		case slices.ContainsFunc(reports, works):
			if _, err := pl.replica.Cluster.Propose(ctx, state.TypeNoteRepair, state.NoteRepair{AgentID: seen.AgentID, CommandID: b.CommandID}); err != nil {
				return err
			}
			pl.log.Info("broken machine works again", telemetry.KeyAgent, seen.AgentID, telemetry.KeyCommand, b.CommandID)
		case b.KeepsTurn && !slices.Contains(resp.Soak, b.CommandID):
			if c, known := st.Command(b.CommandID); !known || c.State.Terminal() { // or else its result is still to come
				resp.Soak = append(resp.Soak, b.CommandID)
			}
		}
	}
	return nil
}

func endSoak(agentID, commandID, problem string) state.EndSoak {
	return state.EndSoak{AgentID: agentID, CommandID: commandID, Problem: text.Head(text.OneLine(problem), maxProblem)}
}

// judge returns what is wrong with a machine in its soak, or "". known is false if the poll does not
// say whether the machine is well.
func judge(soak *state.Soak, seen *api.Presence, reports []api.SoakReport) (problem string, known bool) {
	c := &soak.Command
	has := func(in api.Installed) bool { return in.Name == c.Artifact && in.Version == c.Version }
	installs := (c.Kind == api.KindInstall || c.Kind == api.KindUpdateAgent) && c.Artifact != api.PatchesArtifact // patch sets add up
	spared := c.OnlyNewer && ownversion.AgentAtLeast(seen.Version, c.Version)
	i := slices.IndexFunc(reports, func(r api.SoakReport) bool { return r.CommandID == c.ID })
	switch {
	case soak.Checked && i >= 0 && reports[i].Problem != "": // it may explain why the version is gone
		return reports[i].Problem, true
	case presence.RestartsInALoop(seen) && seen.Process.Since.After(c.EndedAt):
		return "the agent restarts in a loop", true
	case installs && !spared && !slices.ContainsFunc(seen.Installed, has):
		return "the machine no longer has " + c.Artifact + " " + c.Version, true
	}
	return "", !soak.Checked || i >= 0
}
