package agents

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/nodes"
	"redflag/node/presence"
	"redflag/node/view"
)

// maxExplained is how many of an agent's latest commands are searched for a failure.
const maxExplained = 8

// DesiredCounts compares the agents of one node with an assignment.
type DesiredCounts struct {
	Current   int `json:"current"`
	Differing int `json:"differing"`
}

// DesiredHere compares the online agents of this node with their assignments, by the rollout
// that assigned the version. It also returns the agents that differ.
type DesiredHere struct {
	Counts    map[string]DesiredCounts `json:"counts"`
	Differing []string                 `json:"differing,omitempty"`
}

func (ag *Agents) desiredHere(selector api.Selector) DesiredHere {
	out := DesiredHere{Counts: map[string]DesiredCounts{}}
	ag.presence.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		differs := false
		for _, d := range ag.replica.State().DesiredVersions(a.ID, p.Installed, false) {
			c := out.Counts[d.Rollout]
			if d.Differs() && ag.metadata.WhyExempt(&d, p) == "" {
				c.Differing++
				differs = true
			} else {
				c.Current++
			}
			out.Counts[d.Rollout] = c
		}
		if differs {
			out.Differing = append(out.Differing, a.ID)
		}
	})
	return out
}

// MeshDesired returns the result of desiredHere to another node.
func (ag *Agents) MeshDesired(_ *http.Request, selector api.Selector) (any, error) {
	return ag.desiredHere(selector), nil
}

// desiredEverywhere adds up the results of all nodes.
func (ag *Agents) desiredEverywhere(ctx context.Context, selector api.Selector) DesiredHere {
	all := ag.desiredHere(selector)
	for _, a := range nodes.Ask[DesiredHere](ctx, ag.nodes, nodes.Request{Path: "/v1/mesh/desired", Body: selector}) {
		for rollout, c := range a.Value.Counts {
			sum := all.Counts[rollout]
			all.Counts[rollout] = DesiredCounts{Current: sum.Current + c.Current, Differing: sum.Differing + c.Differing}
		}
		all.Differing = append(all.Differing, a.Value.Differing...)
	}
	return all
}

// ListDesired returns the versions that are assigned, with the number of agents that have them.
func (ag *Agents) ListDesired(r *http.Request) (any, error) {
	v := view.Of(r.Context(), ag.replica)
	assigned, counts := v.Assignments(), ag.desiredEverywhere(r.Context(), v.All()).Counts
	for i := range assigned {
		a := &assigned[i]
		a.Current = min(counts[a.Rollout].Current, a.Agents) // an agent that changes its node is online at both
		a.Differing = min(counts[a.Rollout].Differing, a.Agents-a.Current)
	}
	return assigned, nil
}

// ShowDesired compares one agent with the versions that are assigned to it.
func (ag *Agents) ShowDesired(r *http.Request) (any, error) {
	id, v := r.PathValue("id"), view.Of(r.Context(), ag.replica)
	if _, err := v.Agent(id); err != nil {
		return nil, err
	}
	seen := ag.presence.Everywhere(r.Context(), presence.Query{Agents: []string{id}})[id]
	if seen == nil {
		seen = &api.Presence{}
	}
	all := append([]api.Desired{}, ag.replica.State().DesiredVersions(id, seen.Installed, false)...)
	all = slices.DeleteFunc(all, func(d api.Desired) bool { return v.Foreign(d.Rollout) })
	commands := ag.Unfinished(r.Context(), id)
	for i := range all {
		d := &all[i]
		if d.Version != "" && !v.Inside(d.Selector) {
			d.Selector = v.Selector(d.Selector)
		}
		if d.Wait != nil {
			d.Wait = new(v.Wait(*d.Wait, d.Rollout))
			d.Reason = d.Wait.Reason
		}
		ag.explain(d, id, seen, commands)
	}
	return all, nil
}

// explain adds why an agent does not have its assigned version.
func (ag *Agents) explain(d *api.Desired, agentID string, seen *api.Presence, unfinished []api.Command) {
	if !d.Differs() {
		return
	}
	if why := ag.metadata.WhyExempt(d, seen); why != "" {
		d.Exempt = true
		d.Due, d.Reason = false, why
		return
	}
	drift := presence.DriftOf(seen.Drift, d)
	d.DiffersSince = drift.Since
	switch {
	case d.Failed:
		ag.explainFailure(d, agentID)
	case d.Command != "":
		rollout, _, _ := api.SplitCommandID(d.Command)
		for _, c := range unfinished { // a later try has another ID
			if c.RolloutID == rollout && c.Wait != nil {
				d.Wait, d.Reason = c.Wait, c.Wait.In(time.UTC)
			}
		}
	case d.Undo:
	case presence.IsNewer(d):
		d.Due, d.Reason = false, "the installed version is newer; only a rollback replaces it"
	case seen.LastPoll.IsZero():
		d.Due, d.Reason = false, "the agent is offline, and gets it with its next poll"
	case drift.Next.After(time.Now()):
		d.Due, d.Reason = false, "it was installed again and went missing again; the next try is at "+drift.Next.UTC().Format(time.RFC3339)
	}
}

// explainFailure names the command that failed.
func (ag *Agents) explainFailure(d *api.Desired, agentID string) {
	for _, c := range ag.replica.State().Commands(state.CommandFilter{Agent: agentID, Artifact: d.Artifact}, "", maxExplained) {
		if c.Version != d.Version || !c.State.Failed() || c.Repeated {
			continue
		}
		d.Command = c.ID
		if c.Failure != nil {
			d.Reason = c.Failure.String()
		}
		return
	}
}

// Unassign removes the assignment of a rollout.
func (ag *Agents) Unassign(r *http.Request) (any, error) {
	id := r.PathValue("id")
	if !slices.ContainsFunc(view.Of(r.Context(), ag.replica).Assignments(), func(a api.Assignment) bool { return a.Rollout == id }) {
		return nil, api.Errorf(api.CodeNotFound, "rollout %q has no assignment", id).WithHint("list what is assigned: redflag desired")
	}
	if err := access.MaySteer(r.Context(), ag.replica.State(), id); err != nil {
		return nil, err
	}
	if _, err := ag.replica.Propose(r.Context(), state.TypeUnassign, state.Unassign{Rollout: id}); err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), ag.log).Info("assignment removed", "rollout", id)
	return nil, nil
}
