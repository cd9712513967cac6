package compliance

import (
	"cmp"
	_ "embed" // the template
	"html/template"
	"io"
	"maps"
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
)

//go:embed report.html
var pageText string

// updateRow is an update with all machines that lack it, or have installed it.
type updateRow struct {
	Fix fix
	api.Fixes
	Machines int
	Since    int64 // the earliest time among these machines
	Longest  int64 // seconds

	lastAgent string
}

// machineRow is a machine at the end of the period.
type machineRow struct {
	Agent, Group string
	Status       status
	api.Caveat
	Missing, Patched int
	Since            int64
}

// writeHTML writes a page that needs no other file and no script.
func (rep *report) writeHTML(w io.Writer) error {
	minute := func(at int64) string { return utc(at).Format("2006-01-02 15:04") }
	page, err := template.New("report").Funcs(template.FuncMap{"days": days, "time": minute}).Parse(pageText)
	if err != nil {
		return err
	}
	return page.Execute(text.Escaper{To: w}, map[string]any{
		"Summary": summarize(rep.query, rep.machines), "From": rep.from, "To": rep.to, "Written": rep.now.Unix(),
		"Selector": rep.selector.String(), "By": cmp.Or(rep.label, "region"), "ScanDays": scanLife / day,
		"Missing":    rep.updateRows(func(f finding) bool { return f.until == 0 && f.accepted == nil }),
		"Accepted":   rep.updateRows(func(f finding) bool { return f.accepted != nil && !f.accepted.Exclude }),
		"Excluded":   rep.updateRows(func(f finding) bool { return f.accepted != nil && f.accepted.Exclude }),
		"Exclusions": slices.DeleteFunc(slices.Clone(rep.exceptions), func(a api.Acceptance) bool { return !a.Exclude }),
		"Patched":    rep.updateRows(func(f finding) bool { return f.until != 0 && !f.undone }),
		"Undone":     rep.updateRows(func(f finding) bool { return f.undone }),
		"Conditions": rep.conditions,
		"Machines":   rep.machineRows(), "Acceptances": slices.DeleteFunc(slices.Clone(rep.exceptions), func(a api.Acceptance) bool { return a.Exclude }),
		"Strict":    rep.strictSince(),
		"Approvals": rep.approvals, "Reasons": rep.reasons, "Failures": rep.failures, "Restarts": rep.restarts,
	})
}

// updateRows returns the updates of some findings, the oldest first.
func (rep *report) updateRows(wanted func(finding) bool) []*updateRow {
	rows := map[fix]*updateRow{}
	for f := range rep.findings() {
		if !wanted(f) {
			continue
		}
		key := fix{Name: f.Name, Arch: f.Arch, Installed: f.Installed, Version: f.Version, ID: f.ID, Kept: f.Kept} // what a row shows
		if rows[key] == nil {
			rows[key] = &updateRow{Fix: key, Fixes: rep.fixes[f.fix], Since: f.since}
		}
		r := rows[key]
		if r.lastAgent != f.agent.ID { // the findings of an agent follow each other
			r.Machines++
			r.lastAgent = f.agent.ID
		}
		r.Since = min(r.Since, f.since)
		r.Longest = max(r.Longest, cmp.Or(f.until, rep.to)-f.since)
	}
	return slices.SortedFunc(maps.Values(rows), func(a, b *updateRow) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), compareFixes(a.Fix, b.Fix))
	})
}

// machineRows returns the machines, starting with those that need attention.
func (rep *report) machineRows() (rows []machineRow) {
	for _, m := range rep.machines {
		r := machineRow{Agent: m.ID, Group: rep.groupOf(m.Agent), Caveat: m.caveat(rep.to), Patched: fixTimes(rep.period, []machine{m}).Count}
		if r.Status, r.Missing, r.Since = m.at(rep.to, rep.limitDays); r.Status != absent {
			rows = append(rows, r)
		}
	}
	order := []status{overdue, missingUpdate, unknown, compliant}
	slices.SortStableFunc(rows, func(a, b machineRow) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Status), slices.Index(order, b.Status)), cmp.Compare(a.Since, b.Since))
	})
	return rows
}
