package drafting

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/failover"
	"redflag/internal/wire/waits"
)

const (
	// maxRounds limits how often machines are asked. Packages added in one round can require more packages
	// in the next.
	maxRounds = 4
	// maxAsked is the maximum number of groups of machines that rehearse.
	maxAsked = 300
	// look is the interval at which the answers are polled.
	look = time.Second
	// cancelTime is the timeout for cancelling a rehearsal.
	cancelTime = 10 * time.Second
)

// DryRun is what machines would do with a proposed patch set.
type DryRun struct {
	Answers []Answer `json:"answers"`
	// Added lists the packages that were added to the set because its updates need them.
	Added []api.PackageChange `json:"added,omitempty"`
	// Unasked counts the machines of groups for which no machine has answered.
	Unasked int `json:"unasked,omitempty"`
}

// Answer is the answer of one machine, which stands for all machines of its group.
type Answer struct {
	api.PatchGroup

	Agent string `json:"agent,omitempty"` // the agent that answered
	// Problem explains why there is no result.
	Problem string           `json:"problem,omitempty"`
	Result  *api.PatchResult `json:"result,omitempty"`
	// NewDefaults says by path whether a release upgrade has a new version of an edited configuration file. It lacks the
	// files that could not be compared.
	NewDefaults map[string]bool `json:"new_defaults,omitempty"`
}

// DryRun has one machine of each group plan the installation of a draft, without changing the machine.
// Packages that the updates need are added to the draft, unless the rule excludes them, and the machines
// are asked again. The answers therefore apply to the set that is signed.
func (a *Approval) DryRun(ctx context.Context, d *Draft) (*DryRun, error) {
	out, asked := newDryRun(d)
	for round := 1; len(asked) > 0; round++ {
		if err := a.ask(ctx, &d.Set, asked); err != nil {
			return nil, err
		}
		asked = slices.DeleteFunc(asked, func(answer *Answer) bool { return answer.Result == nil })
		if err := a.offered.load(companions(asked)); err != nil {
			return nil, err
		}
		if round == maxRounds || !a.joinAll(d, out, asked) {
			break
		}
	}
	out.sumUp(d)
	return out, nil
}

// newDryRun returns a rehearsal without results, and those of its answers for which a machine is online.
func newDryRun(d *Draft) (out *DryRun, asked []*Answer) {
	out = &DryRun{Answers: make([]Answer, min(len(d.Groups), maxAsked))}
	for i := range out.Answers {
		out.Answers[i] = Answer{PatchGroup: d.Groups[i], Problem: "no machine of this kind is online"}
		if len(d.Groups[i].Online) > 0 {
			asked = append(asked, &out.Answers[i])
		}
	}
	return out, asked
}

// sumUp counts the machines without an answer.
func (r *DryRun) sumUp(d *Draft) {
	for i, g := range d.Groups {
		if i >= maxAsked || r.Answers[i].Result == nil {
			r.Unasked += g.Agents
		}
	}
}

// companions returns the names of the packages that machines need besides those of the set.
func companions(answers []*Answer) map[string]bool {
	names := map[string]bool{}
	for _, answer := range answers {
		for _, c := range answer.Result.Companions {
			names[c.Name] = true
		}
	}
	return names
}

// joinAll adds the packages that machines need to the draft, and reports whether it added any.
func (a *Approval) joinAll(d *Draft, out *DryRun, answers []*Answer) bool {
	before := len(out.Added)
	for _, answer := range answers {
		out.Added = append(out.Added, a.join(&d.PatchDraft, *answer)...)
	}
	a.account(d)
	return len(out.Added) > before
}

// ask has machines rehearse a set, and fills in their answers. Several machines of a group get the
// command, and the first one that returns a plan answers for the group.
func (a *Approval) ask(ctx context.Context, set *api.PatchSet, answers []*Answer) error {
	var agents []string
	for _, answer := range answers {
		answer.Result, answer.Problem = nil, "no answer within "+a.Within.String()
		agents = append(agents, answer.Online...)
	}
	id, err := a.start(ctx, set, agents)
	if code := api.CodeOf(err); err != nil && (code == api.CodeUnavailable || code == api.CodeDenied) {
		for _, answer := range answers { // no node can take it now, or this operator may only publish
			answer.Problem = "not asked: " + err.Error()
		}
		return nil
	}
	if err != nil {
		return err
	}
	defer a.finish(ctx, id)
	waiting := slices.Clone(answers)
	for until := time.Now().Add(a.Within); len(waiting) > 0 && time.Now().Before(until); {
		if !backoff.Sleep(ctx, look) {
			return ctx.Err()
		}
		commands, _ := api.List[api.Command](ctx, a.Client, "/v1/commands", url.Values{"rollout": {id}}, len(agents)) // the next poll tries again
		waiting = slices.DeleteFunc(waiting, func(answer *Answer) bool { return a.look(ctx, commands, answer) })
		a.Progress("dry run", int64(len(answers)-len(waiting)), int64(len(answers)))
	}
	return nil
}

// start creates the rollout of a rehearsal, and returns its ID.
func (a *Approval) start(ctx context.Context, set *api.PatchSet, agents []string) (string, error) {
	b, err := set.Encode()
	if err != nil {
		return "", err
	}
	req := api.CreateRolloutRequest{
		ID: "try-" + ulid.Make().String(), Kind: api.KindRehearsePatches, Artifact: api.ProposalArtifact,
		Selector: api.Selector{Agents: agents},
		// A failure is an answer: the operator does not wait for retries.
		Plan: api.Plan{Expiry: api.Duration(max(a.Within, time.Minute)), Retries: api.RetryPolicy{"none": {Tries: 1}}},
	}
	return req.ID, failover.Do(ctx, a.Client, func() error {
		var proposal api.Content
		if err := failover.Upload(ctx, a.Client, "/v1/patchsets/proposal", bytes.NewReader(b), int64(len(b)), &proposal); err != nil {
			return err
		}
		req.Version = api.ProposalVersion(proposal)
		_, err := a.Client.CreateRollout(ctx, req)
		return err
	})
}

// finish cancels the commands that are no longer needed, even after Ctrl-C. If that fails, they
// expire.
func (a *Approval) finish(ctx context.Context, rollout string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTime)
	defer cancel()
	_ = a.Client.Do(ctx, http.MethodPost, "/v1/rollouts/"+rollout+"/cancel", nil, nil)
}

// look reads a group's answer from the commands of a rehearsal. It returns false while one of
// the group's machines may still return a plan.
func (a *Approval) look(ctx context.Context, commands []api.Command, into *Answer) bool {
	open := len(into.Online)
	for _, c := range commands {
		if !slices.Contains(into.Online, c.AgentID) {
			continue
		}
		if c.State == api.StateSucceeded {
			if a.Client.Do(ctx, http.MethodGet, "/v1/commands/"+url.PathEscape(c.ID), nil, &c) != nil {
				continue
			}
			if c.Log != nil && c.Log.Patches != nil {
				into.Agent, into.Result, into.Problem = c.AgentID, c.Log.Patches, ""
				return true
			}
		}
		if problem := problemOf(c); problem != "" {
			into.Agent, into.Problem, open = c.AgentID, problem, open-1
		}
	}
	return open == 0
}

// problemOf returns why a command produced no plan, or "" if it may still produce one.
func problemOf(c api.Command) string {
	switch {
	case c.Failure != nil:
		return c.Failure.Message
	case c.State.Terminal():
		return "it has not answered: " + string(c.State)
	case slices.Contains([]api.WaitCode{waits.OwnWindow, waits.Hold, waits.Degraded, waits.Unsupported}, waits.OfCommand(&c).Code):
		return c.Waiting
	}
	return ""
}
