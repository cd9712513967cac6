package events

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/presence"
)

// IsAboutMissedWindows reports whether an event names machines that are always off in their windows.
func IsAboutMissedWindows(e *state.Event) bool {
	return e.Kind == api.EventRolloutWaiting && e.Part == presence.MissedWindows
}

// ofMissedWindows returns the finding about such machines. It has its own subject, because their rollout can be stuck
// for another cause too.
func ofMissedWindows(r *api.Rollout, agents *roaring.Bitmap) state.Finding {
	f := ofStuck(r, presence.MissedWindows)
	f.Subject += "/" + presence.MissedWindows
	return about(f, agents)
}

// alwaysOff returns the machines that have missed three windows. The node that an agent polls has the say, and an
// absent agent stays as it was.
func alwaysOff(st *state.Machine, seen observations) *roaring.Bitmap {
	found := roaring.New()
	for _, e := range st.UnresolvedEvents() {
		if IsAboutMissedWindows(e) {
			found.Or(decode(e.Agents))
		}
	}
	for _, o := range seen {
		found.AndNot(decode(o.Punctual))
	}
	for _, o := range seen {
		found.Or(roaring.And(decode(o.AlwaysOff), decode(o.Punctual)))
	}
	return found
}

// alwaysOffByRollout assigns each of these machines to the first rollout that waits for it, so that it has one event.
func alwaysOffByRollout(st *state.Machine, agents *roaring.Bitmap) map[string]*roaring.Bitmap {
	all := map[string]*roaring.Bitmap{}
	if agents == nil {
		return all
	}
	for ordinal, a := range st.AgentsOf(agents) {
		rollout := presence.FirstChange(st, a.ID)
		if all[rollout] == nil {
			all[rollout] = roaring.New()
		}
		all[rollout].Add(ordinal)
	}
	return all
}
