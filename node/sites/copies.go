package sites

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/copies"
)

const (
	// manyCopies is how much of a file must cross a link, in percent, before its site is told. A link that loses
	// packets stays below it.
	manyCopies = 150
	// sampleLife is how long a sample counts: until after the next monthly patch day.
	sampleLife = 45 * dayLength
)

// spread is how one file has reached the machines of a site.
type spread struct {
	key               string
	size              int64
	first, at         int64 // the times of the first and the last sample
	machines, percent int
	payers            []string // the machines that have fetched some of it over the link, sorted
	together, blocked bool     // as in any sample
}

// waste says why a site pays for several copies of a file.
type waste struct {
	cause  copies.Cause
	agents []string // that the cause is about
	// expected is the number of copies of a file that all machines need.
	expected float64
	// certain is false while the next polls may still show another cause.
	certain bool
}

// lastSpread returns the last file that several machines of a site have got, or nil. Of the files of one patch set or
// image it is the one that most have reported. The caller holds mu.
func (s *Sites) lastSpread(st *site, now time.Time) *spread {
	if !st.sharesFiles() {
		return nil
	}
	files := map[string]*spread{}
	var latest int64
	for _, id := range st.agents {
		a := s.accounts[id]
		if a == nil {
			continue
		}
		for _, one := range a.Samples {
			if one.At < max(now.Add(-sampleLife).Unix(), time.UnixMicro(a.Arrived).Unix()) {
				continue
			}
			if files[one.Key] == nil {
				files[one.Key] = &spread{key: one.Key, size: one.Size, first: one.At}
			}
			f := files[one.Key]
			f.add(id, one)
			if f.machines > 1 {
				latest = max(latest, f.at)
			}
		}
	}
	if latest == 0 {
		return nil
	}
	maps.DeleteFunc(files, func(_ string, f *spread) bool { return f.at < latest-s.termsOf(st).gap() })
	return slices.MaxFunc(slices.Collect(maps.Values(files)), func(a, b *spread) int {
		return cmp.Or(cmp.Compare(a.machines, b.machines), cmp.Compare(a.at, b.at), cmp.Compare(a.key, b.key))
	})
}

func (f *spread) add(agent string, one sample) {
	f.first = min(f.first, one.At)
	f.at = max(f.at, one.At)
	f.machines++
	f.percent += int(one.Percent)
	f.together = f.together || one.Together
	f.blocked = f.blocked || one.Blocked
	if one.Percent > 0 {
		f.payers = append(f.payers, agent)
	}
}

// linkRate returns the rate of a link over which each copy of the file has come at a rate. Copies that were under way at the same
// time have divided the link, and machines that cannot reach each other know only their own.
func (f *spread) linkRate(each api.Rate) api.Rate {
	if each == 0 || !f.blocked || f.percent < manyCopies {
		return each
	}
	seconds := float64(f.at-f.first) + float64(f.size)/each.BytesPerSecond()
	return max(each, api.Rate(8*float64(f.size)*float64(f.percent)/100/seconds))
}

// wasteOf returns nil unless a site has paid for several copies, and would again. The caller holds mu.
func (s *Sites) wasteOf(st *site, now time.Time) *waste {
	f := s.lastSpread(st, now)
	if f == nil || f.percent < manyCopies {
		return nil
	}
	perFurtherMachine := float64(f.percent-100) / 100 / float64(f.machines-1)
	expected := 1 + perFurtherMachine*float64(len(st.machines)-1)
	w := &waste{agents: f.payers, expected: math.Round(10*expected) / 10}
	closed := s.unreachable(st, f.payers)
	switch {
	case !f.together:
		w.cause = copies.NotTogether
	case len(closed) > 0:
		w.cause = copies.Unreachable
		w.agents = closed
	case f.blocked: // they reach each other now
		return nil
	default:
		w.cause = copies.Unknown
	}
	if w.cause != copies.Unreachable && 2*f.machines < len(st.machines) { // a few machines' bad luck says nothing about the others
		return nil
	}
	w.certain = w.cause == copies.Unreachable || now.Unix()-f.at > s.termsOf(st).gap()
	return w
}

// unreachable returns those of some agents that another machine of their site cannot reach. The caller holds mu.
func (s *Sites) unreachable(st *site, agents []string) []string {
	named := map[string]bool{}
	for _, id := range st.agents {
		if a := s.accounts[id]; a != nil {
			for _, other := range a.Unreachable {
				named[other] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(agents), func(id string) bool { return !named[id] })
}

func (w *waste) warning() string {
	return "the site " + w.cause.Problem() + " (" + some(w.agents) + "): " + w.cause.Remedy()
}

// cured reports whether a site without known waste has shown that a cause has gone. Samples that have expired show
// nothing. The caller holds mu.
func (s *Sites) cured(st *site, cause copies.Cause, now time.Time) bool {
	if !st.sharesFiles() || s.lastSpread(st, now) != nil {
		return true
	}
	return cause == copies.Unreachable && len(s.unreachable(st, st.agents)) == 0
}

// openCopiesEvents returns the unresolved events about sites that pay for several copies, by site.
func (s *Sites) openCopiesEvents() map[string]*state.Event {
	open := map[string]*state.Event{}
	for _, e := range s.cfg.Replica.State().UnresolvedEvents() {
		if e.Kind == api.EventSiteCopies {
			open[e.Subject] = e
		}
	}
	return open
}

// copiesFindings returns the finding about a site that pays for several copies, if it does. open is the site's
// unresolved event about that, or nil.
func (s *Sites) copiesFindings(st *site, open *state.Event, now time.Time) []state.Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.wasteOf(st, now)
	key := state.EventKey{Kind: api.EventSiteCopies, Subject: st.name}
	if w == nil || !w.certain { // an open event keeps its words, and a new one waits for the right ones
		if open == nil || w == nil && s.cured(st, copies.Cause(open.Part), now) {
			return nil
		}
		return []state.Finding{open.Finding}
	}
	f := state.Finding{EventKey: key, Severity: api.SeverityWarning, Part: string(w.cause), Count: len(w.agents), Of: len(st.machines)}
	f.Agents, _ = s.cfg.Replica.State().AgentSet(w.agents) // writing to memory does not fail
	return []state.Finding{f}
}
