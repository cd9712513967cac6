package rollouts

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/commandarchive"
	"redflag/node/view"
	"redflag/node/web"
)

// ListCommands returns a page of commands. Those that are only in the archive follow after all
// commands in the replicated state.
func (ro *Rollouts) ListCommands(r *http.Request) (any, error) {
	filter, err := commandFilter(r)
	if err != nil {
		return nil, err
	}
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	after, v := r.URL.Query().Get("after"), view.Of(r.Context(), ro.replica)
	if before, archived, err := archiveCursor(after); archived {
		if err != nil {
			return nil, err
		}
		items, next, err := ro.archived(r.Context(), commandarchive.Query{Filter: filter, Before: before, Limit: limit})
		items = slices.DeleteFunc(items, v.HidesCommand)
		return web.Page[api.Command]{Items: append([]api.Command{}, items...), Next: next}, err
	}
	items := ro.commandsInSight(v, filter, after, limit)
	ro.addProgress(r.Context(), items)
	ro.addKept(items)
	p := web.NewPage(items, limit, func(c api.Command) string { return c.ID })
	if p.Next == "" {
		p.Next = archivePrefix + "0" // continue in the archive
	}
	return p, nil
}

// commandsInSight returns up to limit commands of the reader's agents, without those from an earlier owner.
func (ro *Rollouts) commandsInSight(v *view.View, filter api.CommandList, after string, limit int) (items []api.Command) {
	for len(items) < limit {
		wanted := limit - len(items)
		page := ro.replica.State().CommandsAmong(v.Agents(), filter, after, wanted)
		for _, c := range page {
			after = c.ID
			if !v.HidesCommand(c) {
				items = append(items, c)
			}
		}
		if len(page) < wanted {
			break
		}
	}
	return items
}

// addKept adds to each command the first of the updates that it has kept back, just as a failed command
// shows its reason.
func (ro *Rollouts) addKept(items []api.Command) {
	const most = 3
	for i := range items {
		if items[i].State != api.StateKeptBack {
			continue
		}
		if c, _ := ro.replica.State().Command(items[i].ID); c.Log.KeptBack() {
			all := c.Log.Patches
			items[i].Log = &api.ExecutionLog{Patches: &api.PatchResult{Installed: all.Installed, Kept: all.Kept[:min(len(all.Kept), most)], Cut: len(all.Kept) > most}}
		}
	}
}

func commandFilter(r *http.Request) (api.CommandList, error) {
	q := r.URL.Query()
	f := api.CommandList{
		Rollout: q.Get("rollout"), Agent: q.Get("agent"), Artifact: q.Get("artifact"),
		Correlation: q.Get("correlation"), State: api.State(q.Get("state")),
		Class: api.ErrorClass(q.Get("class")), Failed: q.Get("failed") == "true", SkipReads: q.Get("reads") == "false",
	}
	if f.State != "" && f.State.Rank() < 0 {
		return f, api.Errorf(api.CodeInvalid, "state %.32q is not known", string(f.State)).WithHint("use one of %v", api.States)
	}
	for name, into := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if v := q.Get(name); v != "" {
			at, err := web.Moment(v)
			if err != nil {
				return f, err
			}
			*into = at
		}
	}
	return f, nil
}

// ShowCommand returns a command with its timeline.
func (ro *Rollouts) ShowCommand(r *http.Request) (any, error) {
	c, err := ro.command(r.PathValue("id"))
	if err != nil || c.Archived {
		old, ok := ro.fromArchive(r.Context(), r.PathValue("id"))
		if ok {
			c, err = old, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if err := ro.checkOwn(r.Context(), c); err != nil {
		return nil, err
	}
	one := []api.Command{c}
	ro.addProgress(r.Context(), one)
	return api.CommandDetail{Command: one[0], Timeline: one[0].Timeline()}, nil
}

func (ro *Rollouts) command(id string) (api.Command, error) {
	c, ok := ro.replica.State().Command(id)
	if !ok {
		return c, noCommand(id)
	}
	return c, nil
}

func noCommand(id string) error {
	return api.Errorf(api.CodeNotFound, "there is no command %.300q", id).WithHint("list the commands: redflag commands")
}

// checkOwn refuses a command that the reader does not see.
func (ro *Rollouts) checkOwn(ctx context.Context, c api.Command) error {
	if view.Of(ctx, ro.replica).HidesCommand(c) {
		return noCommand(c.ID)
	}
	return nil
}

// steeredCommand returns a command that the operator of a request may cancel or retry.
func (ro *Rollouts) steeredCommand(ctx context.Context, id string) (api.Command, error) {
	c, err := ro.command(id)
	return c, cmp.Or(err, ro.checkOwn(ctx, c), access.MaySteer(ctx, ro.replica.State(), id))
}

// CancelCommand cancels one command. An agent that already has it stops with its next poll.
func (ro *Rollouts) CancelCommand(r *http.Request) (any, error) {
	id := r.PathValue("id")
	if _, err := ro.steeredCommand(r.Context(), id); err != nil && access.OperatorOf(r.Context()).Scope != nil { // for others the leader decides
		return nil, err
	}
	repeat := ro.replica.Repeats(r.Context(), func() bool {
		c, ok := ro.replica.State().Command(id)
		return ok && c.State == api.StateCancelled
	})
	if repeat {
		return ro.command(id)
	}
	if _, err := ro.replica.Propose(r.Context(), state.TypeCancelCommand, state.CancelCommand{CommandID: id}); err != nil {
		return nil, err
	}
	telemetry.For(ro.replica.CommandContext(r.Context(), id), ro.log).Info("command cancel requested", telemetry.KeyCommand, id)
	return ro.command(id)
}

// RetryCommand creates a rollout that repeats a command on the same agent, with the windows, gates
// and time limits of the original rollout.
func (ro *Rollouts) RetryCommand(r *http.Request, req api.RetryRequest) (any, error) {
	c, err := ro.steeredCommand(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if err := access.MaySteer(r.Context(), ro.replica.State(), c.RolloutID); err != nil {
		return nil, err
	}
	of, err := ro.replica.Rollout(c.RolloutID)
	if err != nil {
		return nil, err
	}
	return ro.addRollout(r.Context(), state.NewCommandRetry(req, of, c.ID))
}

// Retry creates a rollout that repeats a finished one for all agents on which it failed.
func (ro *Rollouts) Retry(r *http.Request, req api.RetryRequest) (any, error) {
	of, err := ro.steered(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	members, _, err := ro.replica.State().FailedOf(of.ID)
	if err != nil {
		return nil, err
	}
	members, agents, err := ro.ownOf(r.Context(), members)
	if err != nil {
		return nil, err
	}
	if agents == 0 {
		return nil, api.Errorf(api.CodeConflict, "rollout %s has not failed on any agent", of.ID)
	}
	return ro.addRollout(r.Context(), state.NewRetry(req, of, members))
}
