package rollouts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
	"redflag/node/view"
)

// waitingSample is the number of agents that are asked why a rollout waits for them.
const waitingSample = 100

// Unfinished returns the unfinished commands of an agent, with their progress and their waits.
func (ro *Rollouts) Unfinished(ctx context.Context, agentID string) []api.Command {
	commands := ro.replica.State().UnfinishedCommands(agentID)
	ro.addProgress(ctx, commands)
	return commands
}

// addProgress adds to unfinished commands what they do, or why they wait.
func (ro *Rollouts) addProgress(ctx context.Context, commands []api.Command) {
	byRollout := map[string][]*api.Command{}
	var agents []string
	for i := range commands {
		if c := &commands[i]; !c.State.Terminal() {
			byRollout[c.RolloutID], agents = append(byRollout[c.RolloutID], c), append(agents, c.AgentID)
		}
	}
	if len(agents) == 0 {
		return
	}
	polls := ro.presence.Everywhere(ctx, presence.Query{Agents: agents})
	for id, open := range byRollout {
		ro.addWaits(view.Of(ctx, ro.replica), id, open, polls)
	}
}

// addWaits is addProgress for the commands of one rollout.
func (ro *Rollouts) addWaits(v *view.View, rolloutID string, commands []*api.Command, polls map[string]*api.Presence) {
	st, sight := ro.replica.State(), ro.presence.Sighter()
	courses := st.RemainingWork(rolloutID)
	if len(courses) == 0 { // it has finished meanwhile
		return
	}
	course, ordinals, seen := &courses[0], roaring.New(), map[uint32]presence.Sighting{}
	members := make([]member, len(commands))
	for i, c := range commands {
		agent, _, _ := st.Member(c.AgentID)
		m, p := &members[i], polls[c.AgentID]
		m.ordinal, _ = st.Ordinal(c.AgentID)
		if m.Sighting = sight(&agent, p); p != nil {
			m.step, m.told = stepOf(v.Presence(p), c)
		}
		seen[m.ordinal] = m.Sighting
		ordinals.Add(m.ordinal)
	}
	if !roaring.AndNot(ordinals, course.Released).IsEmpty() { // the time of a later wave depends on all others
		ordinals.Or(membersOf(course))
	}
	calendars := calendarsOf(st, course.Kind, &course.Plan, ordinals, course.Sent, course.AtOnce, func(ordinal uint32) presence.Sighting {
		if s, ok := seen[ordinal]; ok {
			return s
		}
		return presence.Sighting{Zone: waits.AnyZone}
	})
	v.NarrowCourse(course)
	f := newForecast(course, calendars, time.Now())
	for i, c := range commands {
		if w := f.waitOf(members[i]); w.Code != "" {
			c.Wait, c.Waiting = &w, w.In(time.UTC)
			if w.Code == waits.Stopped && !course.Released.Contains(members[i].ordinal) { // scripts read these words
				c.Waiting = course.InLaterWave.Reason
			}
		}
	}
}

// stepOf returns what a poll says about a command, and adds its progress to it.
func stepOf(p *api.Presence, c *api.Command) (presence.Step, bool) {
	for i, progress := range p.Progress {
		if progress.CommandID == c.ID && c.State == api.StateRunning {
			c.Phase, c.Transfer = progress.Phase, new(p.Progress[i].Transfer)
		}
	}
	return presence.StepOf(p, c.ID)
}

// WaitOf returns the wait of most of the commands that a rollout waits for, or nil.
func (ro *Rollouts) WaitOf(ctx context.Context, rolloutID string) *api.Wait {
	r, _ := view.Of(ctx, ro.replica).Rollout(rolloutID)
	ro.explainWaiting(ctx, &r)
	return r.Wait
}

// explainWaiting adds to a rollout what most of the agents in question are doing, or why they wait.
func (ro *Rollouts) explainWaiting(ctx context.Context, r *api.Rollout) {
	v := view.Of(ctx, ro.replica)
	if stop := ro.replica.State().StopReasonOf(r.ID); stop.Code != "" {
		r.Wait = new(v.Wait(stop, r.ID))
	}
	if r.State != api.RolloutRunning || r.Working() == 0 {
		return
	}
	silent := slices.IndexFunc(r.Concerns, func(c api.Concern) bool { return c.Kind == api.ConcernSilent && !c.State.Terminal() })
	if silent >= 0 { // this matters most, and the agent's last poll says nothing about it
		r.Wait = new(waits.Because(waits.Offline, r.Concerns[silent].AgentID+" is silent"))
		r.Waiting += fmt.Sprintf(" (%s)", r.Wait.Reason)
		return
	}
	var sample []api.Command
	for _, id := range ro.replica.State().WorkingAgents(r.ID, v.Agents(), waitingSample) {
		sample = append(sample, slices.DeleteFunc(ro.replica.State().UnfinishedCommands(id), func(c api.Command) bool { return c.RolloutID != r.ID })...)
	}
	ro.addProgress(ctx, sample)
	text, wait, all := commonest(sample)
	r.Wait = wait
	paced := func(w *api.Wait) bool { return w != nil && w.Code == waits.Busy }
	if !paced(wait) && slices.ContainsFunc(sample, func(c api.Command) bool { return paced(c.Wait) }) {
		text += "; for some, a node is busy and sets the pace"
	} else if !all {
		text += "; not the same for all"
	}
	if text != "" {
		r.Waiting += " (" + text + ")"
	}
}

// commonest returns what most commands do or wait for, with the earliest time among those, and whether all do the same.
func commonest(commands []api.Command) (text string, wait *api.Wait, all bool) {
	counts, most := map[string]int{}, ""
	what := func(c *api.Command) string {
		if c.Wait != nil {
			return c.Wait.Reason
		}
		return string(c.Phase)
	}
	for i := range commands {
		if w := what(&commands[i]); w != "" {
			if counts[w]++; counts[w] > counts[most] || (counts[w] == counts[most] && w < most) {
				most = w
			}
		}
	}
	text = most
	for i := range commands {
		if c := &commands[i]; c.Wait != nil && what(c) == most && (wait == nil || c.Wait.NotBefore.Before(wait.NotBefore)) {
			text, wait = c.Waiting, c.Wait
		}
	}
	return text, wait, len(counts) <= 1
}
