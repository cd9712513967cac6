package compliance

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/node/web"
)

// report holds the data of a period, for both output formats.
type report struct {
	query
	machines   []machine
	fixes      map[upgrade]api.Fixes
	approvals  []approval
	reasons    []reason
	failures   []failure
	restarts   []restart
	exceptions []api.Acceptance // that held at some time of the period
	conditions []condition      // empty if the period has ended
}

// upgrade is the part of a fix that decides which CVEs it fixes.
type upgrade struct{ id, installed string }

func (f *fix) upgrade() upgrade { return upgrade{f.ID, f.Installed} }

// failure is an install of a patch set that has failed on a machine.
type failure struct {
	Agent, Region, Set, Command, Reason string
	State                               api.State
	At                                  int64
}

// restart is a machine that has installed updates which take effect only after a restart, such as a kernel.
type restart struct {
	Agent, Region, Reason string
	At                    int64 // since when
}

// condition is the present condition of a machine.
type condition struct {
	Agent, Region string
	api.Condition
}

// finding is an update that a machine installed during the period, or still lacks at the end of the period.
type finding struct {
	fix
	agent        *api.Agent
	since, until int64           // until is 0 for a missing update
	clock        int64           // see machine.clockStart; 0 unless the update is missing
	accepted     *api.Acceptance // nil unless a missing update is accepted
	undone       bool            // the update was installed, and rolled back
}

// Report returns the report of a period as a file.
func (c *Compliance) Report(r *http.Request) (any, error) {
	q, err := c.queryOf(r, time.Now())
	if err != nil {
		return nil, err
	}
	format := cmp.Or(r.URL.Query().Get("format"), "html")
	write := map[string]func(*report, io.Writer) error{"html": (*report).writeHTML, "csv": (*report).writeCSV}[format]
	if write == nil {
		return nil, api.Errorf(api.CodeInvalid, "%.40q is not a format of the report", format).WithHint("use html or csv")
	}
	done, err := c.awaitTurn(r.Context())
	if err != nil {
		return nil, err
	}
	defer done()
	rep, err := c.report(r.Context(), q)
	if err != nil {
		return nil, err
	}
	var first draft
	if err := write(rep, &first); err != nil {
		return nil, err
	}
	return web.Stream{
		Name: "redflag-report-" + utc(q.to).Format("2006-01") + "." + format, Size: first.size, Close: func() error { return nil },
		Write: func(w io.Writer) error {
			if first.size <= maxDraft {
				_, err := w.Write(first.text)
				return err
			}
			buffered := bufio.NewWriterSize(w, sendBuffer)
			return cmp.Or(write(rep, buffered), buffered.Flush())
		},
	}, nil
}

const (
	// maxDraft is the size in bytes of the largest report that is kept in memory. A larger one is written twice.
	maxDraft   = 8 << 20
	sendBuffer = 64 << 10
)

// draft counts the bytes that are written to it, and keeps them unless they exceed maxDraft.
type draft struct {
	size int64
	text []byte
}

func (d *draft) Write(b []byte) (int, error) {
	d.size += int64(len(b))
	if d.size > maxDraft {
		d.text = nil
	} else {
		d.text = append(d.text, b...)
	}
	return len(b), nil
}

func (c *Compliance) report(ctx context.Context, q query) (rep *report, err error) {
	rep = &report{query: q, fixes: map[upgrade]api.Fixes{}}
	if rep.machines, err = c.machines(ctx, q); err != nil {
		return nil, err
	}
	c.noteUndone(rep.machines, q, true)
	if q.endsNow() {
		rep.conditions = c.conditions(ctx, q.selector)
	}
	for f := range rep.findings() {
		if _, ok := rep.fixes[f.upgrade()]; !ok {
			fixes := c.Advisories.Fixes(ctx, f.ID, f.Installed)
			fixes.CVEs = slices.DeleteFunc(slices.Clone(fixes.CVEs), func(id string) bool { return slices.Contains(fixes.NamedAgain, id) })
			fixes.CVECount = len(fixes.CVEs)
			rep.fixes[f.upgrade()] = fixes
		}
	}
	if rep.approvals, err = c.approvals(ctx, q.period); err != nil {
		return nil, err
	}
	if rep.reasons, err = c.reasons(ctx, rep); err != nil {
		return nil, err
	}
	rep.exceptions = slices.DeleteFunc(c.exceptions(ctx), func(a api.Acceptance) bool {
		return a.From.Unix() > q.to || a.EndedAt(utc(q.from-1)) || !slices.ContainsFunc(rep.machines, func(m machine) bool { return a.Selector.Matches(m.Agent) })
	})
	rep.restarts = rep.restartsDue()
	rep.failures, err = c.failures(ctx, q)
	return rep, err
}

// conditions returns the conditions of the selected machines, the most urgent first.
func (c *Compliance) conditions(ctx context.Context, selector api.Selector) (all []condition) {
	conditionOf := c.Conditions.Lookup(ctx)
	for a := range c.Replica.AgentsAfter("") {
		if selector.Matches(a) {
			all = append(all, condition{a.ID, a.Region, conditionOf(a)})
		}
	}
	slices.SortStableFunc(all, func(a, b condition) int {
		return slices.Index(api.ConditionCodes, a.Code) - slices.Index(api.ConditionCodes, b.Code)
	})
	return all
}

// restartsDue returns the machines that had to restart at the end of the period.
func (rep *report) restartsDue() (all []restart) {
	for _, m := range rep.machines {
		if s, _, _ := m.at(rep.to, rep.limitDays); s == absent || m.restartAt(rep.to) == 0 {
			continue
		}
		r := restart{Agent: m.ID, Region: m.Region, Reason: api.CaveatRestart.Meaning(), At: m.restartAt(rep.to)}
		if sp := m.spellAt(rep.to); sp.Cause == api.CaveatRestart {
			r.Reason, r.At = sp.Reason, sp.Since
		}
		all = append(all, r)
	}
	return all
}

// strictSince returns from when all scans were checked for caveats, or 0 if that was so throughout the period.
func (rep *report) strictSince() (at int64) {
	for _, m := range rep.machines {
		for _, k := range m.Known {
			if end := min(cmp.Or(m.Strict, k[1]), k[1], rep.now.Unix()); k[0] < end && end > rep.from {
				at = max(at, end)
			}
		}
	}
	return at
}

// findings yields the findings by machine.
func (rep *report) findings() iter.Seq[finding] {
	return func(yield func(finding) bool) {
		for _, m := range rep.machines {
			s, _, _ := m.at(rep.to, rep.limitDays)
			for _, g := range m.gaps {
				missing := s != absent && g.covers(rep.to)
				if !missing && !rep.has(g.Until) {
					continue
				}
				for _, f := range g.fixes {
					found := finding{fix: f.at(rep.to), agent: m.Agent, since: g.Since, until: g.Until}
					if missing {
						found.clock = m.clockStart(&g, f, rep.to)
						found.until, found.Version, found.accepted = 0, cmp.Or(f.Version, f.Needed), m.exception(f, rep.to)
					} else {
						found.Kept = ""
						found.undone = m.isUndone(&g, &f)
					}
					if !yield(found) {
						return
					}
				}
			}
		}
	}
}

// failures returns the failed installs of a period, oldest first, including those that were retried.
func (c *Compliance) failures(ctx context.Context, q query) (all []failure, err error) {
	absent := absences(c.Replica.State())
	add := func(cmd *api.Command) {
		a, _, _ := c.Replica.State().Member(cmd.AgentID)
		if !q.has(cmd.EndedAt.Unix()) || !q.selector.Matches(&a) || cmd.Kind != api.KindInstall || (cmd.Late != nil && !cmd.Late.State.Failed()) {
			return
		}
		if absent(cmd) {
			return
		}
		f := failure{Agent: cmd.AgentID, Region: a.Region, Set: cmd.Version, Command: cmd.ID, State: cmd.State, At: cmd.EndedAt.Unix()}
		if cmd.Failure != nil {
			f.Reason = cmd.Failure.Message
		}
		all = append(all, f)
	}
	for _, s := range api.States {
		if s.Failed() && err == nil {
			err = c.Commands(ctx, api.CommandList{Artifact: api.PatchesArtifact, State: s}, add)
		}
	}
	slices.SortFunc(all, func(a, b failure) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Command, b.Command)) })
	return slices.Compact(all), err
}

// absenceSource is the part of the state that knows which machines a rollout has found absent.
type absenceSource interface {
	Ordinal(agentID string) (uint32, bool)
	AbsentAgentsOf(rolloutID string) *roaring.Bitmap
}

// absences returns a function that reports whether a command has timed out only because its machine was off.
func absences(st absenceSource) func(*api.Command) bool {
	byRollout := map[string]*roaring.Bitmap{}
	return func(cmd *api.Command) bool {
		ordinal, known := st.Ordinal(cmd.AgentID)
		if !known || cmd.State != api.StateTimedOut {
			return false
		}
		if byRollout[cmd.RolloutID] == nil {
			byRollout[cmd.RolloutID] = st.AbsentAgentsOf(cmd.RolloutID)
		}
		return byRollout[cmd.RolloutID].Contains(ordinal)
	}
}
