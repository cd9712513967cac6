package rollouts

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// schedule finds the machines that windows, freezes and soaks keep from a rollout until it expires. Unlike a forecast, it
// assumes that every machine is online, so that a wave needs all of its successes.
type schedule struct {
	// never are the machines whose windows do not meet those of the rollout. blocked is the number of a wave that
	// cannot open the next without them, or 0.
	never   *roaring.Bitmap
	blocked int
	// late are the machines that cannot begin before the deadline. If drawn is set, that depends on the wave for which
	// they are drawn, and is true for no more than atMost of them.
	late   *roaring.Bitmap
	drawn  bool
	atMost int
	// lateWave is the number of the first wave that opens after the deadline, or 0.
	lateWave int
	// last is when the last machine can begin.
	last time.Time
	// causes has those of "windows", "freezes" and "soaks" that delay any machine.
	causes []string
}

// opening is when some machines of a wave can begin.
type opening struct {
	at       time.Time
	machines int
}

func newSchedule(plan *api.Plan, waves []state.PlannedWave, calendars []*calendar, now, deadline time.Time) *schedule {
	s := &schedule{never: roaring.New(), late: roaring.New()}
	calendars = slices.DeleteFunc(slices.Clone(calendars), func(c *calendar) bool {
		at, ok := c.next(now)
		if !ok {
			s.never.Or(c.agents)
		} else if !at.Before(deadline) {
			s.late.Or(c.agents)
			s.last = later(s.last, at)
		}
		return !ok
	})
	inAnyWave, opens := s.late.Clone(), now
	s.atMost = int(inAnyWave.GetCardinality())
	for i, wave := range waves {
		if s.lateWave == 0 && !opens.Before(deadline) {
			s.lateWave = i + 1
		}
		openings, late := s.walk(wave, calendars, opens, deadline)
		if n := int(roaring.AndNot(late, inAnyWave).GetCardinality()); n > 0 {
			s.late.Or(late)
			s.atMost += min(n, wave.Size)
			s.drawn = s.drawn || wave.Size < int(wave.Candidates.GetCardinality())
		}
		if i == len(waves)-1 {
			break
		}
		enough, ok := reached(openings, (wave.Size*plan.SuccessNeededIn(i+1)+99)/100)
		if !ok {
			s.blocked = i + 1
			break
		}
		opens = enough.Add(time.Duration(plan.Soak))
	}
	s.findCauses(calendars, plan.Soak > 0 && len(waves) > 1)
	return s
}

// walk returns when the candidates of a wave can begin once it opens, and which of them are late.
func (s *schedule) walk(wave state.PlannedWave, calendars []*calendar, opens, deadline time.Time) (all []opening, late *roaring.Bitmap) {
	late = roaring.New()
	for _, c := range calendars {
		machines := roaring.And(c.agents, wave.Candidates)
		if machines.IsEmpty() {
			continue
		}
		at, ok := c.next(opens)
		if !ok { // its date has passed by then
			s.never.Or(machines)
			continue
		}
		all, s.last = append(all, opening{at, int(machines.GetCardinality())}), later(s.last, at)
		if !at.Before(deadline) {
			late.Or(machines)
		}
	}
	return all, late
}

// reached returns the time by which n machines can have begun. ok is false if there are fewer.
func reached(openings []opening, n int) (_ time.Time, ok bool) {
	slices.SortFunc(openings, func(a, b opening) int { return a.at.Compare(b.at) })
	for _, o := range openings {
		if n -= o.machines; n <= 0 {
			return o.at, true
		}
	}
	return time.Time{}, false
}

func (s *schedule) findCauses(calendars []*calendar, soaks bool) {
	if slices.ContainsFunc(calendars, func(c *calendar) bool { return c.delay.Windows }) {
		s.causes = append(s.causes, "windows")
	}
	if slices.ContainsFunc(calendars, func(c *calendar) bool { return c.delay.Freezes }) {
		s.causes = append(s.causes, "freezes")
	}
	if soaks {
		s.causes = append(s.causes, "soaks")
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
