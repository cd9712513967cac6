package waits

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// Horizon is how long lists of windows get to meet. It has each month and each change of the clocks.
const Horizon = 400 * 24 * time.Hour

// AnyZone as the zone of a machine gives a calendar that is open whenever that of some zone may be.
const AnyZone = "any"

// unnamedZone is the zone of a machine whose agent is too old to name one. Its local windows count as UTC, because the
// agent's update would otherwise wait for ever. Its local freezes last for as long as they do anywhere.
const unnamedZone = "unnamed"

// ZoneOf returns the zone in which the calendars of an agent count, by its poll.
func ZoneOf(p *api.Presence) string {
	if p.Machine.Zone == "" && protocol.UpdateOnly(p.Protocol) {
		return unnamedZone
	}
	return p.Machine.Zone
}

// Calendar says when a command may change its machine: while each list of windows has an open one, and no freeze lasts.
type Calendar struct {
	lists  [3]windows
	kind   api.Kind
	urgent bool
	// freezes has only that setting.
	freezes api.Settings
	// liftEnd is the time before which only the machine's own windows count.
	liftEnd time.Time
}

// windows is a list that is open whenever one of them is. It is always open if it has no code.
type windows struct {
	code api.WaitCode
	all  []api.Window
}

// NewCalendar returns the calendar of a command on a machine. A window in the machine's zone never opens if that is not
// known, and one that this version cannot read never opens either.
func NewCalendar(kind api.Kind, urgent bool, ofRollout []api.Window, settings api.Settings, machine api.Machine) *Calendar {
	c := &Calendar{kind: kind, urgent: urgent}
	c.lists[0] = listOf(RolloutWindow, ofRollout, machine.Zone)
	if ofSettings, ok := settings.Windows(api.SettingWindows); !kind.OnlyReads() {
		if c.lists[1] = listOf(Window, ofSettings, machine.Zone); !ok {
			c.lists[1].code = Window
		}
	}
	own, _ := api.ParseWindows(machine.Windows) // its agent checks those of a later version
	c.lists[2] = listOf(OwnWindow, own, machine.Zone)
	c.freezes.Values = map[api.SettingKey]string{api.SettingFreeze: freezesIn(settings.Get(api.SettingFreeze), machine.Zone)}
	return c
}

// IgnoreWindows lifts the windows of the rollout and of the settings until a time, and returns the calendar.
func (c *Calendar) IgnoreWindows(until time.Time) *Calendar {
	c.liftEnd = until
	return c
}

// counts reports whether a list restricts the calendar at a time.
func (c *Calendar) counts(list windows, t time.Time) bool {
	return list.code == OwnWindow || list.code != "" && !t.Before(c.liftEnd)
}

// liftTime is how long a rollout may ignore windows. It is for tonight, so a machine that returns next week keeps its windows.
const liftTime = 24 * time.Hour

// WithLiftEnd returns a plan with the IgnoreWindowsUntil that follows from the creation of its rollout.
func WithLiftEnd(plan api.Plan, created time.Time) api.Plan {
	if plan.IgnoreWindows {
		plan.IgnoreWindowsUntil = created.Add(liftTime)
	}
	return plan
}

// Lifted returns the plan by which a machine begins that goes back at once: no window of the settings counts.
func Lifted(plan api.Plan) api.Plan {
	plan.IgnoreWindowsUntil = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)
	return plan
}

// LiftEnd returns until when a plan lifts the windows for an agent with a number of package protocol; zero if it does not.
// An agent that gets only its update would keep to the windows of its settings anyway.
func LiftEnd(plan *api.Plan, number int) time.Time {
	if protocol.UpdateOnly(number) {
		return time.Time{}
	}
	return plan.IgnoreWindowsUntil
}

func listOf(code api.WaitCode, all []api.Window, zone string) windows {
	if len(all) == 0 || (zone == AnyZone && slices.ContainsFunc(all, isLocal)) {
		return windows{}
	}
	if zone == unnamedZone {
		zone = "UTC"
	}
	return windows{code, InZone(all, zone)}
}

func isLocal(w api.Window) bool { return w.Zone == api.ZoneLocal }

// InZone puts a machine's zone into the windows that stand for it. Without a zone it leaves them out.
func InZone(all []api.Window, zone string) (out []api.Window) {
	for _, w := range all {
		if isLocal(w) {
			if w.Zone = zone; zone == "" || zone == api.ZoneLocal || w.Validate() != nil {
				continue
			}
		}
		out = append(out, w)
	}
	return out
}

// freezesIn puts a machine's zone into freezes. Without a zone, a freeze lasts for as long as it does anywhere.
func freezesIn(value, zone string) string {
	var out []string
	for part := range strings.SplitSeq(value, ";") {
		words := strings.Fields(part)
		if len(words) == 0 || !strings.EqualFold(words[len(words)-1], api.ZoneLocal) {
			out = append(out, part)
			continue
		}
		days := strings.Join(words[:len(words)-1], " ")
		if known := InZone([]api.Window{{Days: []int{0}, Zone: api.ZoneLocal}}, zone); len(known) > 0 {
			out = append(out, days+" "+zone)
		} else if zone != AnyZone {
			out = append(out, days+" Etc/GMT-14", days+" UTC", days+" Etc/GMT+12")
		}
	}
	return strings.Join(out, ";")
}

// Closed returns why the calendar is closed at a time, if it is.
func (c *Calendar) Closed(t time.Time) api.Wait {
	w := c.closed(t)
	if w.Code != "" && w.Code != Unsupported && w.Code != Freeze {
		return c.withFreezeAhead(w, t)
	}
	return w
}

// Open reports whether the calendar is open at a time. It is cheaper than Closed.
func (c *Calendar) Open(t time.Time) bool { return c.closed(t).Code == "" }

func (c *Calendar) closed(t time.Time) api.Wait {
	for _, list := range c.lists {
		switch {
		case !c.counts(list, t):
		case len(list.all) == 0:
			return Because(Unsupported, "its window cannot be read, or the time zone of the machine is not known; use a window with a named zone")
		case !api.WindowsOpen(list.all, t):
			return For(list.code)
		}
	}
	if reason := c.freezes.Frozen(c.kind, c.urgent, t); reason != "" {
		return Because(Freeze, reason)
	}
	return api.Wait{}
}

// withFreezeAhead adds to the wait for a window the freeze that covers its next opening, which then decides the date.
func (c *Calendar) withFreezeAhead(w api.Wait, t time.Time) api.Wait {
	if c.freezes.Values[api.SettingFreeze] == "" {
		return w
	}
	if reason := c.freezes.Frozen(c.kind, c.urgent, c.opening(t)); reason != "" {
		w.Reason += ", and " + reason
	}
	return w
}

// opening moves t to the next opening of each list in turn. The lists are not open together before that time, and
// never if it is zero.
func (c *Calendar) opening(t time.Time) time.Time {
	for _, list := range c.lists {
		if c.counts(list, t) && !t.IsZero() {
			t = NextOpening(list.all, t)
		}
	}
	return t
}

// Delay says what has put off the result of Calendar.Next.
type Delay struct{ Windows, Freezes bool }

// Next returns the first time from t on at which the calendar is open, or the zero time if it never is.
func (c *Calendar) Next(t time.Time) (_ time.Time, by Delay) {
	for limit := (time.Time{}); limit.IsZero() || t.Before(limit); {
		opens := c.opening(t)
		if limit.IsZero() { // a date may be further away
			limit = opens.Add(Horizon)
		}
		if !opens.Equal(t) {
			if t, by.Windows = opens, true; t.IsZero() {
				break
			}
			continue
		}
		thaw := c.freezes.FrozenUntil(c.kind, c.urgent, t)
		if thaw.IsZero() {
			return t, by
		}
		t, limit, by.Freezes = thaw, thaw.Add(Horizon), true
	}
	return time.Time{}, by
}

// NextOpening returns the first time from t on at which one of some windows is open, or the zero time.
func NextOpening(all []api.Window, t time.Time) (first time.Time) {
	for _, w := range all {
		if opens := w.Next(t); !opens.IsZero() && (first.IsZero() || opens.Before(first)) {
			first = opens
		}
	}
	return first
}
