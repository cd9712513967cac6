package rollouts

import (
	"cmp"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
	"redflag/node/presence"
)

// forecast says why the members of a rollout wait, and the earliest time at which each can change. No machine changes
// before that time unless an operator acts, so it assumes the quickest course: a download and a change take no time, and
// one success opens the next wave, because the rest of a wave may turn out to be offline.
type forecast struct {
	*state.RemainingWork
	calendars calendars
	now       time.Time
	// opens has the earliest opening of each wave of Later, or the zero time for never.
	opens []time.Time
	// refills is the earliest time at which a wave can take agents from the later ones, or the zero time.
	refills time.Time
}

func newForecast(c *state.RemainingWork, cs calendars, now time.Time) *forecast {
	f := &forecast{RemainingWork: c, calendars: cs, now: now}
	rest := roaring.New()
	for _, wave := range c.Later {
		rest.Or(wave.Candidates)
	}
	wave, opens := state.PlannedWave{Candidates: c.Released, Refills: c.Refills && !c.Released.IsEmpty()}, now
	for i, next := range c.Later {
		candidates := wave.Candidates
		if wave.Refills {
			f.refills, candidates = cmp.Or(f.refills, opens), roaring.Or(candidates, rest)
		}
		if opens = cs.first(candidates, opens); !opens.IsZero() {
			opens = opens.Add(time.Duration(c.Plan.Soak))
		}
		if i == 0 && !c.Proof.IsZero() && (opens.IsZero() || c.Proof.Before(opens)) {
			opens = later(c.Proof, now)
		}
		if i > 0 && !wave.Refills {
			rest.AndNot(wave.Candidates)
		}
		f.opens, wave = append(f.opens, opens), next
	}
	return f
}

// release returns the earliest time at which a member can get its command, or the zero time.
func (f *forecast) release(ordinal uint32) time.Time {
	for i, wave := range f.Later {
		if wave.Candidates.Contains(ordinal) {
			if !f.refills.IsZero() && (f.opens[i].IsZero() || f.refills.Before(f.opens[i])) {
				return f.refills
			}
			return f.opens[i]
		}
	}
	return f.now
}

// member is what is known about one member of a rollout.
type member struct {
	ordinal uint32
	presence.Sighting
	// step is from its last poll, if told is set.
	step presence.Step
	told bool
}

// waitOf returns why a member waits, or no wait if it is at work. NotBefore is zero if it can change at any moment.
func (f *forecast) waitOf(m member) api.Wait {
	w := f.reasonOf(m)
	if w.EndsBy == api.EndsByPerson || (m.Protocol == protocol.First && f.Sent.Contains(m.ordinal)) { // such an agent begins at once
		return w
	}
	from, calendar := f.release(m.ordinal), f.calendars.of[m.ordinal]
	if w.Code == "" || calendar == nil || calendar.tooOld {
		return w
	}
	if from.IsZero() && slices.ContainsFunc(f.calendars.all, isTooOld) {
		return waits.Because(waits.Never, "an earlier wave has no window left, or only agents that are too old; see which: redflag commands --rollout "+f.ID)
	}
	if from.IsZero() {
		return waits.Because(waits.Never, "an earlier wave has no window left; change its windows, or abort the rollout")
	}
	if from = later(from, f.Retries[m.ordinal]); w.Code == waits.FetchWindow {
		from = later(from, waits.NextOpening(waits.InZone(f.Plan.FetchWindows, m.Zone), from))
	}
	at, ok := calendar.next(from)
	switch {
	case !ok && calendar.Closed(f.now).Code == waits.Unsupported:
		return calendar.Closed(f.now)
	case !ok:
		return waits.For(waits.Never)
	case !f.Expires.IsZero() && at.After(f.Expires) && !f.Rebooting.Contains(m.ordinal):
		return waits.Because(waits.Never, w.Reason+", and the rollout expires before the machine may change")
	case at.After(f.now):
		w.NotBefore = at.UTC()
	}
	return w
}

func isTooOld(c *calendar) bool { return c.tooOld }

// reasonOf prefers what the state and the calendar say now to what they said at the last poll.
func (f *forecast) reasonOf(m member) api.Wait {
	told := m.step.Wait
	var verdict api.Wait
	if !f.Rebooting.Contains(m.ordinal) { // nothing stops a change that has begun
		verdict = f.Verdict(m.ordinal, f.now)
	}
	stops := verdict.EndsBy == api.EndsByPerson
	unheard := stops && f.Sent.Contains(m.ordinal) && told.Code != verdict.Code
	tooOld := waits.TooOld(f.Kind, m.Protocol)
	switch {
	case !m.Online && unheard:
		return waits.Because(waits.Offline, "the agent is offline, and has not heard that "+verdict.Reason)
	case m.Online && m.told && told.Code == "":
		return told
	case tooOld.Code != "" && !stops && !f.Rebooting.Contains(m.ordinal):
		return tooOld
	case !m.Online && !stops && f.Released.Contains(m.ordinal):
		return waits.For(waits.Offline)
	case verdict.Code != "":
		return verdict
	case m.told && !waits.IsCalendar(told.Code) && !waits.IsVerdict(told.Code):
		return told
	case told.Code == waits.Window && f.Sent.Contains(m.ordinal) && f.AtOnce.Contains(m.ordinal): // it has got its command before it broke
		return told
	}
	if c := f.calendars.of[m.ordinal]; c != nil {
		if closed := c.Closed(f.now); closed.Code != "" {
			return closed
		}
	}
	if told.Code == waits.OwnWindow && m.Windows == "" { // the agent has not said when it opens
		return told
	}
	return waits.For(waits.NextPoll)
}

// forecastOfPlan returns the earliest time of each wave of a new rollout, and of its last change.
func forecastOfPlan(plan *api.Plan, waves []state.PlannedWave, cs calendars, now time.Time) (out []api.WaveForecast, end time.Time) {
	f := newForecast(&state.RemainingWork{Plan: *plan, Released: waves[0].Candidates, Refills: waves[0].Refills, Later: waves[1:]}, cs, now)
	never := false
	for i, opens := range append([]time.Time{now}, f.opens...) {
		first := cs.first(waves[i].Candidates, opens)
		out, end, never = append(out, api.WaveForecast{Machines: waves[i].Size, NotBefore: first.UTC()}), later(end, first), never || first.IsZero()
	}
	for ordinal, c := range cs.of {
		from := now
		if !f.Released.Contains(ordinal) {
			from = f.release(ordinal)
		}
		if at, ok := c.next(from); never || !ok {
			return out, time.Time{}
		} else if at.After(end) {
			end = at
		}
	}
	return out, end.UTC()
}
