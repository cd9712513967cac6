package rollouts

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
	"redflag/node/view"
)

// Upcoming returns the changes that the selected machines have ahead of them.
func (ro *Rollouts) Upcoming(r *http.Request, selector api.Selector) (any, error) {
	within, err := api.ParseDuration(cmp.Or(r.URL.Query().Get("within"), "24h"))
	if err != nil || within <= 0 || within > waits.Horizon {
		return nil, api.Errorf(api.CodeInvalid, "within must be a time of up to %d days", waits.Horizon/day).WithHint("write it as 24h or 7d")
	}
	return ro.upcoming(view.Of(r.Context(), ro.replica), selector, within, ro.survey(r.Context())), nil
}

// survey has the last polls of all agents.
type survey struct {
	agents map[uint32]sighted
	steps  map[string]map[uint32]*presence.Step // by rollout
}

type sighted struct {
	*presence.Sighting
	node int
}

func (ro *Rollouts) survey(ctx context.Context) *survey {
	return newSurvey(ro.presence.SightingsEverywhere(ctx, api.Selector{All: true}))
}

// newSurvey takes, for each agent, the sightings of one node: if possible of one at which it is online.
func newSurvey(byNode []presence.Sightings) *survey {
	s := &survey{map[uint32]sighted{}, map[string]map[uint32]*presence.Step{}}
	for node, here := range byNode {
		for _, g := range here.Agents {
			g.Each(func(ordinal uint32) {
				if have, ok := s.agents[ordinal]; !ok || (!have.Online && g.Value.Online) {
					s.agents[ordinal] = sighted{&g.Value, node}
				}
			})
		}
	}
	for node, here := range byNode {
		for rollout, groups := range here.Steps {
			if s.steps[rollout] == nil {
				s.steps[rollout] = map[uint32]*presence.Step{}
			}
			for _, g := range groups {
				g.Each(func(ordinal uint32) {
					if s.agents[ordinal].node == node {
						s.steps[rollout][ordinal] = &g.Value
					}
				})
			}
		}
	}
	return s
}

func (s *survey) sighting(ordinal uint32) presence.Sighting {
	if found, ok := s.agents[ordinal]; ok {
		return *found.Sighting
	}
	return presence.Unseen
}

func (s *survey) member(rollout string, ordinal uint32) member {
	m := member{ordinal: ordinal, Sighting: s.sighting(ordinal)}
	if step := s.steps[rollout][ordinal]; step != nil {
		m.step, m.told = *step, true
	}
	return m
}

func membersOf(c *state.RemainingWork) *roaring.Bitmap {
	all := c.Released.Clone()
	for _, wave := range c.Later {
		all.Or(wave.Candidates)
	}
	return all
}

func (ro *Rollouts) upcoming(v *view.View, selector api.Selector, within time.Duration, seen *survey) api.Upcoming {
	st, now := ro.replica.State(), time.Now().UTC()
	out := api.Upcoming{From: now, Until: now.Add(within), Changes: []api.UpcomingChange{}, Stopped: []api.UpcomingChange{}}
	out.Policies = v.Policies(selector)
	selected := st.Selected(selector)
	for _, course := range st.RemainingWork("") {
		members := membersOf(&course)
		if !course.Kind.ChangesMachine() || !members.Intersects(selected) || v.Foreign(course.ID) {
			continue
		}
		v.NarrowCourse(&course)
		f := newForecast(&course, calendarsOf(st, course.Kind, &course.Plan, members, course.Sent, course.AtOnce, seen.sighting), now)
		for _, c := range ro.changesOf(v, f, roaring.And(members, selected), seen) {
			switch {
			case c.At.IsZero():
				out.Stopped = append(out.Stopped, *c)
			case c.At.Before(out.Until):
				out.Changes = append(out.Changes, *c)
			default:
				out.Later += len(c.Agents)
			}
		}
	}
	order := func(a, b api.UpcomingChange) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Rollout, b.Rollout), cmp.Compare(a.Site, b.Site), cmp.Compare(a.Agents[0], b.Agents[0]))
	}
	slices.SortFunc(out.Changes, order)
	slices.SortFunc(out.Stopped, order)
	return out
}

// changesOf groups some members of a rollout by their sites and their waits.
func (ro *Rollouts) changesOf(v *view.View, f *forecast, members *roaring.Bitmap, seen *survey) (all []*api.UpcomingChange) {
	type key struct {
		site, dependsOn string
		wait            api.Wait
	}
	groups, siteOf := map[key]*api.UpcomingChange{}, ro.Sites(v)
	hasNeighbours := ro.neighbourTest()
	restarts := ro.Reboots(f.Kind, f.Artifact, cmp.Or(f.Undoes, f.Version))
	for ordinal, agent := range ro.replica.State().AgentsOf(members) {
		m := seen.member(f.ID, ordinal)
		m.step.Wait = v.Wait(m.step.Wait, f.ID)
		k := key{site: siteOf(agent.ID), wait: f.changeWaitOf(m)}
		if k.wait.EndsBy != api.EndsByPerson {
			k.dependsOn = f.dependsOn(m, k.wait.Code, f.Plan.HasOwnTurns() || f.Plan.HalfSite && hasNeighbours(agent))
		}
		if groups[k] == nil {
			c := &api.UpcomingChange{Site: k.site, Rollout: f.ID, Kind: f.Kind, Artifact: f.Artifact, Version: f.Version, Restarts: restarts}
			if k.wait.Code != "" {
				c.Wait = new(k.wait)
			}
			if k.wait.EndsBy != api.EndsByPerson {
				c.At, c.DependsOn = later(k.wait.NotBefore, f.now), strings.Fields(k.dependsOn)
			}
			groups[k], all = c, append(all, c)
		}
		groups[k].Agents = append(groups[k].Agents, agent.ID)
	}
	for _, c := range all {
		slices.Sort(c.Agents)
	}
	return all
}

// neighbourTest returns a function that reports whether a machine shares its link or its label "site" with another.
func (ro *Rollouts) neighbourTest() func(*api.Agent) bool {
	sizes := map[string]uint64{} // by label
	return func(agent *api.Agent) bool {
		label, ok := agent.Labels["site"]
		if _, known := sizes[label]; ok && !known {
			sizes[label] = ro.replica.State().Selected(api.Selector{Labels: map[string]string{"site": label}}).GetCardinality()
		}
		return sizes[label] > 1 || len(ro.BehindLinkOf(agent.ID)) > 1
	}
}

// changeWaitOf is waitOf, but for a member that is downloading returns what its change will wait for.
func (f *forecast) changeWaitOf(m member) api.Wait {
	if m.step.Fetches && m.step.Wait.Code == "" {
		if w := f.waitOf(member{ordinal: m.ordinal, Sighting: m.Sighting}); w.Code != waits.NextPoll {
			return w
		}
	}
	return f.waitOf(m)
}

// dependsOn returns the words of api.UpcomingChange.DependsOn, with spaces between them.
func (f *forecast) dependsOn(m member, code api.WaitCode, takesTurns bool) (words string) {
	add := func(word string, applies bool) {
		if applies {
			words += word + " "
		}
	}
	add("download", !m.step.Ready && f.Kind != api.KindReboot)
	add("gate", code == waits.Gate || code == waits.Behind || code == waits.Other || f.Plan.Gates != api.Gates{} || (code == waits.OwnWindow && m.Windows == ""))
	add("hold", code == waits.Hold || m.Held)
	add("link", !m.Online || code == waits.NoNode || code == waits.Busy)
	add("setting", f.calendars.of[m.ordinal] != nil && !f.calendars.of[m.ordinal].expires.IsZero())
	add("turn", takesTurns && !f.Rebooting.Contains(m.ordinal))
	add("wave", !f.Released.Contains(m.ordinal))
	return words
}
