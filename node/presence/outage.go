package presence

import (
	"cmp"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// A machine that a patch set has cut off undoes the set by itself. So if the machines that stay silent are all in one site,
// and nobody of that site is heard, its link is the likelier cause. They keep their places, and are not lost yet.
// A second such site is no chance, unless no agent at all is heard.

const (
	// outageGrace is how long after the end of an outage the last agent may notice it, besides its polls.
	outageGrace = 2 * time.Minute
	// quietAfter is the age from which a poll may be from before an outage. It is half the default of rollout.lost_after.
	quietAfter = 15 * time.Minute
	// quietGrace bounds the grace after an outage that was only possible. It ends before the agent that was heard is quiet again.
	quietGrace = 10 * time.Minute
)

// hearing has the agents that any node hears. An agent with a long poll interval stays online long after its link has failed.
type hearing struct {
	online *roaring.Bitmap
	recent *roaring.Bitmap // those that have polled within quietAfter
}

func hearingOf(sets []OnlineSet) (hearing, error) {
	h := hearing{online: roaring.New(), recent: roaring.New()}
	for _, set := range sets {
		agents, err := state.DecodeAgents(set.Agents)
		quiet, errQuiet := state.DecodeAgents(set.Quiet)
		if err := cmp.Or(err, errQuiet); err != nil {
			return hearing{}, err
		}
		h.online.Or(agents)
		h.recent.Or(roaring.AndNot(agents, quiet))
	}
	return h, nil
}

// SiteOf returns the agents that share a link with one, itself included, or nil if nothing says where it is.
type SiteOf func(agent string) []string

// outage is a time in which none of some agents is heard.
type outage struct {
	agents     *roaring.Bitmap
	first, end time.Time
}

// outages is the leader's memory of the outages that hold up rollouts.
type outages struct {
	siteOf    SiteOf
	byRollout map[string]outage
}

// excuse returns the entries without the losses that an outage explains, or may explain.
// polls is how long an agent may take for its next poll.
func (o *outages) excuse(st *state.Machine, entries []state.SetSilent, heard hearing, polls time.Duration) (rest []state.SetSilent) {
	wait := outageWait(st.Settings())
	earlier := o.byRollout
	o.byRollout = map[string]outage{}
	for _, e := range entries {
		if len(e.Lost) > 0 && wait > 0 && installsPatchSet(st, e.Rollout) {
			overdue := roaring.BitmapOf(e.Lost...)
			grace := polls + outageGrace
			cutOff := o.cutOff(st, overdue, heard.online)
			if cutOff == nil { // if only old polls speak against an outage, the next poll decides, or its absence
				cutOff = o.cutOff(st, overdue, heard.recent)
				grace = min(grace, quietGrace)
			}
			out := earlier[e.Rollout].with(cutOff, grace)
			o.byRollout[e.Rollout] = out
			if out.covers(overdue, wait) {
				e.Lost = nil
			}
		}
		if len(e.Silent)+len(e.Lost)+len(e.Back) > 0 {
			rest = append(rest, e)
		}
	}
	return rest
}

// outageWait returns how long an outage puts off the loss of machines.
func outageWait(settings api.Settings) time.Duration {
	if lostAfterEndsWait(settings) {
		return 0
	}
	return settings.Duration(api.SettingOutageWait)
}

func installsPatchSet(st *state.Machine, rollout string) bool {
	r, _ := st.Rollout(rollout)
	return r.Kind == api.KindInstall && r.Artifact == api.PatchesArtifact
}

// cutOff returns the agents behind the one link whose failure would explain the overdue ones, or nil.
func (o *outages) cutOff(st *state.Machine, overdue, online *roaring.Bitmap) *roaring.Bitmap {
	if online.IsEmpty() {
		return st.EnrolledAgents()
	}
	agents := roaring.New()
	for _, first := range st.AgentsOf(roaring.BitmapOf(overdue.Minimum())) {
		agents = st.Ordinals(o.siteOf(first.ID))
	}
	if agents.Intersects(online) || !roaring.AndNot(overdue, agents).IsEmpty() {
		return nil
	}
	return agents
}

// with returns the outage after a look that has found some agents cut off, or nil. It lasts for at least grace more.
func (o outage) with(cutOff *roaring.Bitmap, grace time.Duration) outage {
	if cutOff == nil {
		return o
	}
	now := time.Now()
	o.agents = cutOff
	o.first = cmp.Or(o.first, now)
	if end := now.Add(grace); end.After(o.end) {
		o.end = end
	}
	return o
}

func (o outage) covers(overdue *roaring.Bitmap, wait time.Duration) bool {
	current := time.Now().Before(o.end) && time.Since(o.first) < wait
	return current && roaring.AndNot(overdue, o.agents).IsEmpty()
}
