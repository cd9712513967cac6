package rollouts

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

const (
	day = 24 * time.Hour
	// horizon is how long two lists of windows get to meet. It has each month and each change of the clocks, and no
	// expiry is longer.
	horizon = 400 * day
)

// calendar says when the members of a rollout that have the same windows and freezes may begin their commands. It
// follows the gate of node/polls. Of the windows in a machine's own configuration, nodes only know whether they are
// open now.
type calendar struct {
	state.Maintenance
	entry             *state.CreateRollout
	ofPlan, ofMachine windows
	// waits and frozen record whether a window or a freeze has delayed an answer of next.
	waits, frozen bool
}

// calendarsOf returns the calendars of the members of a rollout.
func calendarsOf(st *state.Machine, e *state.CreateRollout, members *roaring.Bitmap) (all []*calendar) {
	zones := zones{}
	for _, group := range st.ByMaintenance(members) {
		c := &calendar{Maintenance: group, entry: e, ofPlan: zones.locate(e.Plan.Windows)}
		if own, _ := group.Settings.Windows(api.SettingWindows); !e.Kind.OnlyReads() {
			c.ofMachine = zones.locate(own)
		}
		all = append(all, c)
	}
	return all
}

// next returns the first time from t on at which the machines may begin. ok is false if their windows never meet.
func (c *calendar) next(t time.Time) (_ time.Time, ok bool) {
	for limit := t.Add(horizon); t.Before(limit); {
		if opens := c.ofMachine.next(c.ofPlan.next(t)); opens.After(t) {
			t, c.waits = opens, true
			continue
		}
		thaw := c.Settings.FrozenUntil(c.entry.Kind, c.entry.Plan.Urgent, t)
		if thaw.IsZero() {
			return t, true
		}
		t, limit, c.frozen = thaw, thaw.Add(horizon), true
	}
	return t, false
}

// window is an api.Window with its zone loaded, which would otherwise read a file for each question.
type window struct {
	wall api.Window // in UTC, for times that read like the clocks of zone
	zone *time.Location
}

// windows is open whenever one of them is, and always if it is empty.
type windows []window

// zones caches time zones by their names.
type zones map[string]*time.Location

// locate loads the zones of valid windows.
func (z zones) locate(list []api.Window) (out windows) {
	for _, w := range list {
		if z[w.Zone] == nil {
			z[w.Zone], _ = time.LoadLocation(w.Zone)
		}
		zone := z[w.Zone]
		w.Zone = "UTC"
		out = append(out, window{w, zone})
	}
	return out
}

// next returns the first time from t on at which the list is open.
func (list windows) next(t time.Time) time.Time {
	first := t
	for i, w := range list {
		if opens := w.next(t); i == 0 || opens.Before(first) {
			first = opens
		}
	}
	return first
}

// next returns the first time from t on at which the window is open. It searches between two changes of the clocks
// at a time, because a change can skip the window's start, or repeat its end.
func (w window) next(t time.Time) time.Time {
	for {
		local := t.In(w.zone)
		_, offset := local.Zone()
		wall := t.UTC().Add(time.Duration(offset) * time.Second)
		if w.wall.Open(wall) {
			return t
		}
		start := wall.Truncate(day).Add(time.Duration(w.wall.From) * time.Minute)
		for !start.After(wall) || !w.wall.Open(start) {
			start = start.Add(day)
		}
		opens := t.Add(start.Sub(wall))
		_, change := local.ZoneBounds()
		if !change.After(t) || opens.Before(change) {
			return opens
		}
		t = change
	}
}
