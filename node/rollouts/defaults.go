package rollouts

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/presence"
)

// maxOpenings is the number of different opening times by which the machines of default waves are ordered.
const maxOpenings = 32

// completed returns a new rollout to members with the plan that the state will give it, for forecasts and warnings. Only
// Preferred belongs into the entry that is proposed.
func (ro *Rollouts) completed(ctx context.Context, e state.CreateRollout, members *roaring.Bitmap) state.CreateRollout {
	st := ro.replica.State()
	e.Plan = st.CompletedPlan(e, members)
	if !e.Plan.DefaultWaves || members.GetCardinality() < 2 {
		return e
	}
	seen := ro.survey(ctx).sighting
	calendars := calendarsOfNew(st, &e, members, seen)
	from := time.Now()
	if labels := e.Plan.Waves[0].Labels; labels != nil { // the machines to be drawn follow the canaries
		from = cmp.Or(calendars.first(st.Selected(api.Selector{Labels: labels}), from), from).Add(time.Duration(e.Plan.Soak))
	}
	needed := int(members.GetCardinality())*2*api.SecondWavePercent/100 + api.SecondWaveFrom // with replacements
	for _, set := range byOpening(calendars, available(members, seen), from) {
		if encoded, err := state.EncodeAgents(set); err == nil && needed > 0 { // the order is only advice
			e.Preferred = append(e.Preferred, encoded)
			needed -= int(set.GetCardinality())
		}
	}
	return e
}

// available returns those of some machines that are online, and not held.
func available(machines *roaring.Bitmap, seen func(uint32) presence.Sighting) *roaring.Bitmap {
	out := roaring.New()
	machines.Iterate(func(ordinal uint32) bool {
		if s := seen(ordinal); s.Online && !s.Held {
			out.Add(ordinal)
		}
		return true
	})
	return out
}

// byOpening groups machines by the first time, from t on, at which they may begin. The earliest group comes first.
func byOpening(cs calendars, machines *roaring.Bitmap, t time.Time) (groups []*roaring.Bitmap) {
	opening := map[int64]*roaring.Bitmap{}
	for _, c := range cs.all {
		if at, ok := c.next(t); ok && c.agents.Intersects(machines) {
			opening[at.Unix()] = roaring.Or(cmp.Or(opening[at.Unix()], roaring.New()), roaring.And(c.agents, machines))
		}
	}
	for _, at := range slices.Sorted(maps.Keys(opening))[:min(len(opening), maxOpenings)] {
		groups = append(groups, opening[at])
	}
	return groups
}
