package ceremony

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"redflag/api"
)

const (
	// maxRounds bounds how often machines are asked. What comes along in one round can need more
	// in the next.
	maxRounds = 4
	// maxAsked is the number of groups of machines that rehearse.
	maxAsked = 50
	// look is the time between two looks at the answers.
	look = time.Second
)

// Rehearsal is what machines would do with a proposed patch set.
type Rehearsal struct {
	Answers []Answer `json:"answers"`
	// Added are packages that joined the set, because updates in it need them.
	Added []api.PackageChange `json:"added,omitempty"`
	// Unasked counts the machines of groups for which no machine has answered.
	Unasked int `json:"unasked,omitempty"`
}

// Answer is that of one machine, for all machines of its group.
type Answer struct {
	api.PatchGroup

	Agent string `json:"agent,omitempty"` // that has answered
	// Problem is why there is no result.
	Problem string           `json:"problem,omitempty"`
	Result  *api.PatchResult `json:"result,omitempty"`
}

// Rehearse has one machine of each group plan the installation of a draft, and changes nothing on
// it. What the updates need joins the draft, unless the rule excludes it, and machines are asked
// again.
func (a *Approval) Rehearse(ctx context.Context, d *api.PatchDraft) (*Rehearsal, error) {
	out := &Rehearsal{}
	groups := d.Groups[:min(len(d.Groups), maxAsked)]
	for _, g := range groups {
		out.Answers = append(out.Answers, Answer{PatchGroup: g})
	}
	for _, g := range d.Groups[len(groups):] {
		out.Unasked += g.Agents
	}
	var again []int
	for i := range groups {
		again = append(again, i)
	}
	for range maxRounds {
		// A group that never answers must not use up the time of those that are asked again.
		if err := a.ask(ctx, d, out.Answers, again, time.Now().Add(a.Within)); err != nil {
			return nil, err
		}
		again = again[:0]
		for i, answer := range out.Answers {
			if answer.Result != nil && a.join(d, out, answer) {
				again = append(again, i)
			}
		}
		if len(again) == 0 {
			break
		}
	}
	for _, answer := range out.Answers {
		if answer.Result == nil {
			out.Unasked += answer.Agents
		}
	}
	return out, nil
}

// join adds what one machine needs to the draft, and reports whether the draft now has something
// that it lacked when the machine answered. Another machine's answer may have added it.
func (a *Approval) join(d *api.PatchDraft, out *Rehearsal, from Answer) (changed bool) {
	for _, c := range from.Result.Companions {
		if excluded := slices.ContainsFunc(a.Rule.Except, func(pattern string) bool {
			ok, _ := path.Match(pattern, c.Name) // Validate has checked the pattern
			return ok
		}); excluded {
			continue
		}
		file, ok := a.offered.find(c.Name, c.Arch, c.Version)
		if !ok { // a machine's claim, or a source that is not frozen
			continue
		}
		i := slices.IndexFunc(d.Set.Packages, func(p api.PatchPackage) bool {
			return p.Name == c.Name && p.Arch == c.Arch && p.Version == c.Version
		})
		if i < 0 {
			d.Set.Packages = append(d.Set.Packages, api.PatchPackage{Name: c.Name, Arch: c.Arch, Version: c.Version, Content: file})
			d.Pending = append(d.Pending, api.PatchPending{Agents: from.Agents, Regions: []string{}, For: c.For})
			out.Added = append(out.Added, c)
		}
		changed = true
	}
	return changed
}

// ask has machines rehearse a draft, for each of the answers with these numbers. Several machines
// of a group get the command: the one that polls first answers.
func (a *Approval) ask(ctx context.Context, d *api.PatchDraft, answers []Answer, numbers []int, until time.Time) error {
	b, err := json.Marshal(d.Set)
	if err != nil {
		return err
	}
	var proposal api.Content
	if err := a.Client.Upload(ctx, "/v1/patchsets/proposal", bytes.NewReader(b), int64(len(b)), &proposal); err != nil {
		return err
	}
	req := api.CreateRolloutRequest{
		ID: "rehearsal-" + ulid.Make().String(), Kind: api.KindRehearsePatches, Artifact: api.ProposalArtifact, Version: api.ProposalVersion(proposal),
		Plan: api.Plan{Expiry: api.Duration(max(time.Until(until), time.Minute))},
	}
	waiting := map[int][]string{}
	for _, i := range numbers {
		answers[i].Result, answers[i].Problem = nil, "no machine of this kind is online, such as "+answers[i].Example
		if online := answers[i].Online; len(online) > 0 {
			waiting[i], answers[i].Problem = online, "no answer yet from "+online[0]
			req.Selector.Agents = append(req.Selector.Agents, online...)
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	if _, err := a.Client.CreateRollout(ctx, req); err != nil {
		return err
	}
	total := int64(len(waiting))
	for len(waiting) > 0 && time.Now().Before(until) {
		for i, agents := range waiting {
			for _, agent := range agents {
				if a.look(ctx, req.ID, agent, &answers[i]) {
					delete(waiting, i)
					break
				}
			}
		}
		a.Progress("rehearsal", total-int64(len(waiting)), total)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(look):
		}
	}
	err = a.Client.Do(ctx, http.MethodPost, "/v1/rollouts/"+req.ID+"/cancel", nil, nil)
	if api.CodeOf(err) == api.CodeConflict { // all have answered
		err = nil
	}
	return err
}

// look reads the answer of one agent, and returns false while there is none.
func (a *Approval) look(ctx context.Context, rollout, agent string, into *Answer) bool {
	var c api.Command
	if err := a.Client.Do(ctx, http.MethodGet, "/v1/commands/"+url.PathEscape(api.CommandID(rollout, agent)), nil, &c); err != nil || !c.State.Terminal() {
		return false
	}
	into.Agent, into.Problem = agent, ""
	if c.Log != nil {
		into.Result = c.Log.Patches
	}
	if into.Result == nil {
		into.Problem = "it has not answered: " + string(c.State)
		if c.Failure != nil {
			into.Problem = c.Failure.Message
		}
	}
	return true
}
