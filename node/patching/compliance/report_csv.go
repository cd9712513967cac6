package compliance

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"strings"
	"time"

	"redflag/api"
)

// maxCellCVEs is the number of CVEs in a cell. An update of the kernel can fix thousands.
const maxCellCVEs = 50

// row is a line of the CSV file. All kinds of records share the columns, so that the file is one
// table, which a spreadsheet can filter.
type row struct {
	record, agent, region, status                      string
	name, arch, from, to, severity, cves               string
	since, at, days, patchSet, operator, command, note string
	cause, until                                       string
}

// writeCSV writes a row for each machine, condition, finding, pending restart, acceptance, approval, reason and failure.
func (rep *report) writeCSV(w io.Writer) error {
	out := csv.NewWriter(w)
	write := func(r row) { // out.Error reports a failure
		_ = out.Write(api.TextCells(r.record, r.agent, r.region, r.status, r.name, r.arch, r.from, r.to, r.severity, r.cves,
			r.since, r.at, r.days, r.patchSet, r.operator, r.command, r.note, r.cause, r.until))
	}
	write(row{
		"record", "agent", "region", "status", "package", "arch", "from_version", "to_version", "severity", "fixes_cves",
		"missing_since", "at", "days", "patch_set", "operator", "command", "note", "cause", "until",
	})
	for _, m := range rep.machines {
		if s, _, since := m.at(rep.to, rep.limitDays); s != absent {
			c := m.caveat(rep.to)
			write(row{record: "machine", agent: m.ID, region: m.Region, status: string(s), since: stamp(since), at: stamp(rep.to), note: c.Reason, cause: string(c.Cause)})
		}
	}
	for _, c := range rep.conditions {
		r := row{record: "condition", agent: c.Agent, region: c.Region, status: string(c.Code), at: stamp(rep.to), note: c.Cause}
		if !c.Since.IsZero() {
			r.since = stamp(c.Since.Unix())
		}
		write(r)
	}
	texts := newCellTexts(rep)
	for f := range rep.findings() {
		write(rep.rowOf(&f, texts))
	}
	for _, r := range rep.restarts {
		write(row{record: "restart", agent: r.Agent, region: r.Region, at: stamp(r.At), note: r.Reason})
	}
	for _, a := range rep.exceptions {
		write(row{
			record: recordOf(&a), agent: a.Selector.String(), name: strings.Join(a.Packages, " "), operator: a.By, note: a.Reason,
			at: stamp(a.From.Unix()), until: endOf(&a),
		})
	}
	write(row{record: "scope", note: "not covered: software that apt, dnf or zypper do not manage, such as snaps, and fixes in sources that a machine does not have, such as Ubuntu Pro"})
	if at := rep.strictSince(); at != 0 {
		write(row{record: "rule", at: stamp(at), note: "before this time, a scan without a missing security update was enough"})
	}
	for _, a := range rep.approvals {
		write(row{record: "approved", patchSet: a.Set, operator: a.Who, at: stamp(a.At)})
	}
	for _, r := range rep.reasons {
		write(row{record: "rollout", agent: r.Selector.String(), name: r.What, operator: r.Who, at: stamp(r.At), command: r.Rollout, note: r.Text})
	}
	for _, f := range rep.failures {
		write(row{record: "failed", agent: f.Agent, region: f.Region, status: string(f.State), at: stamp(f.At), patchSet: f.Set, command: f.Command, note: f.Reason})
	}
	out.Flush()
	return out.Error()
}

// cellTexts keeps the texts that the rows of findings repeat.
type cellTexts struct {
	cves map[upgrade]string
	// The updates of a gap follow each other, and have the same times.
	since, end                   int64
	sinceText, endText, daysText string
}

func newCellTexts(rep *report) *cellTexts {
	texts := &cellTexts{cves: map[upgrade]string{}}
	for key, fixes := range rep.fixes {
		texts.cves[key] = strings.Join(fixes.CVEs[:min(len(fixes.CVEs), maxCellCVEs)], " ")
		if more := len(fixes.CVEs) - maxCellCVEs; more > 0 {
			texts.cves[key] += fmt.Sprintf(" and %d more", more)
		}
	}
	return texts
}

func (t *cellTexts) setTimes(since, end int64) {
	if since == t.since && end == t.end {
		return
	}
	t.since = since
	t.end = end
	t.sinceText = stamp(since)
	t.endText = stamp(end)
	t.daysText = days(end - since)
}

func (rep *report) rowOf(f *finding, texts *cellTexts) row {
	fixes, end := rep.fixes[f.upgrade()], cmp.Or(f.until, rep.to)
	texts.setTimes(f.since, end)
	r := row{
		record: "patched", agent: f.agent.ID, region: f.agent.Region, name: f.Name, arch: f.Arch, from: f.Installed, to: f.Version,
		severity: string(fixes.Severity), cves: texts.cves[f.upgrade()],
		since: texts.sinceText, at: texts.endText, days: texts.daysText, note: fixes.Incomplete, cause: string(f.Kept),
	}
	if f.until == 0 {
		r.record = "missing"
	}
	if f.undone {
		r.record = "rolled_back"
	}
	if a := f.accepted; a != nil {
		r.status, r.operator, r.note, r.until = string(api.CaveatAccepted), a.By, a.Reason, endOf(a)
		if a.Exclude {
			r.status = string(api.CaveatExcluded)
		}
	} else if isOverdue(end-max(f.since, f.clock), rep.limitDays) {
		r.status = string(overdue)
	}
	return r
}

func stamp(at int64) string {
	if at == 0 {
		return ""
	}
	return utc(at).Format(time.RFC3339)
}

func days(seconds int64) string { return fmt.Sprintf("%.1f", float64(seconds)/day) }

func recordOf(a *api.Acceptance) string {
	if a.Exclude {
		return "exclusion"
	}
	return "acceptance"
}

// endOf returns "" for an exclusion without an end.
func endOf(a *api.Acceptance) string {
	if a.Until.IsZero() {
		return ""
	}
	return stamp(a.Until.Unix())
}
