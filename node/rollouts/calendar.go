package rollouts

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
)

const day = 24 * time.Hour

// calendar is that of the members of a rollout that have the same windows, freezes and zone.
type calendar struct {
	*waits.Calendar
	agents *roaring.Bitmap
	// tooOld says that the agents cannot carry out the command, so that their time never comes.
	tooOld bool
	// expires is when the settings change by themselves, if they do. Then only afterwards is known to hold,
	// and from settled on, lasting.
	expires, settled    time.Time
	afterwards, lasting *waits.Calendar
	// delay records what has put off any answer of next.
	delay   waits.Delay
	answers map[int64]time.Time
}

// next returns the first time from t on at which the machines may begin. ok is false if they never may.
func (c *calendar) next(t time.Time) (at time.Time, ok bool) {
	if c.tooOld {
		return at, false
	}
	at, known := c.answers[t.UnixNano()]
	if !known {
		var by waits.Delay
		if at, by = c.Next(t); !c.expires.IsZero() && (at.IsZero() || at.After(c.expires)) {
			if at, _ = c.afterwards.Next(later(t, c.expires)); c.lasting != nil && !at.Before(c.settled) {
				at, by = c.lasting.Next(at)
			}
		}
		c.answers[t.UnixNano()], c.delay = at, waits.Delay{Windows: c.delay.Windows || by.Windows, Freezes: c.delay.Freezes || by.Freezes}
	}
	return at, !at.IsZero()
}

// calendars has the calendars of the members of one rollout.
type calendars struct {
	all []*calendar
	of  map[uint32]*calendar // by ordinal
}

// calendarsOf returns the calendars of some members of a rollout. Those in alone have their commands, and may begin them
// with settings that are out of date. Those in atOnce roll back outside of their windows, if their agents can.
func calendarsOf(st *state.Machine, kind api.Kind, plan *api.Plan, members, alone, atOnce *roaring.Bitmap, seen func(uint32) presence.Sighting) calendars {
	type key struct {
		zone, windows string
		uninformed    bool
		tooOld        bool
		liftEnd       time.Time
	}
	if plan.IgnoreWindowsUntil.IsZero() { // the rollout may be yet to be created
		plan = new(waits.WithLiftEnd(*plan, time.Now()))
	}
	lifted := waits.Lifted(*plan)
	out := calendars{of: make(map[uint32]*calendar, members.GetCardinality())}
	for _, group := range st.GroupByMaintenance(members) {
		same := map[key]*calendar{}
		group.Agents.Iterate(func(ordinal uint32) bool {
			s := seen(ordinal)
			k := key{s.Zone, s.Windows, s.Uninformed && alone.Contains(ordinal), waits.TooOld(kind, s.Protocol).Code != "", waits.LiftEnd(plan, s.Protocol)}
			if atOnce.Contains(ordinal) && protocol.RollsBackAtOnce(s.Protocol) {
				k.liftEnd = waits.LiftEnd(&lifted, s.Protocol)
			}
			if same[k] == nil {
				machine := api.Machine{Zone: k.zone, Windows: k.windows}
				c := &calendar{agents: roaring.New(), tooOld: k.tooOld, answers: map[int64]time.Time{}, expires: group.Expires, settled: group.Settled}
				c.afterwards = waits.NewCalendar(kind, plan.Urgent, plan.Windows, api.Settings{}, machine).IgnoreWindows(k.liftEnd)
				if c.Calendar, same[k] = c.afterwards, c; !k.uninformed {
					c.Calendar = waits.NewCalendar(kind, plan.Urgent, plan.Windows, group.Settings, machine).IgnoreWindows(k.liftEnd)
					c.lasting = waits.NewCalendar(kind, plan.Urgent, plan.Windows, group.Lasting, machine).IgnoreWindows(k.liftEnd)
				}
				out.all = append(out.all, same[k])
			}
			out.of[ordinal] = same[k]
			same[k].agents.Add(ordinal)
			return true
		})
	}
	return out
}

// calendarsOfNew returns the calendars of the members of a rollout that is yet to be created.
func calendarsOfNew(st *state.Machine, e *state.CreateRollout, members *roaring.Bitmap, seen func(uint32) presence.Sighting) calendars {
	return calendarsOf(st, e.Kind, e.Plan, members, roaring.New(), st.GoingBackAtOnce(*e, members), seen)
}

// first returns the first time from t on at which any of some machines may begin, or the zero time.
func (cs calendars) first(machines *roaring.Bitmap, t time.Time) (first time.Time) {
	for _, c := range cs.all {
		if t.IsZero() || !c.agents.Intersects(machines) {
			continue
		}
		if at, ok := c.next(t); ok && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

func unseen(uint32) presence.Sighting { return presence.Unseen }
