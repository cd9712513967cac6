package compliance

import (
	"cmp"
	_ "embed" // the template
	"html/template"
	"io"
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
	updates := rep.updateRows()
	return page.Execute(text.Escaper{To: w}, map[string]any{
		"Summary": summarize(rep.query, rep.machines), "From": rep.from, "To": rep.to, "Written": rep.now.Unix(),
		"Selector": rep.selector.String(), "By": cmp.Or(rep.label, "region"), "ScanDays": scanLife / day,
		"Missing":    updates[tableMissing],
		"Accepted":   updates[tableAccepted],
		"Excluded":   updates[tableExcluded],
		"Exclusions": slices.DeleteFunc(slices.Clone(rep.exceptions), func(a api.Acceptance) bool { return !a.Exclude }),
		"Patched":    updates[tablePatched],
		"Undone":     updates[tableUndone],
		"Conditions": rep.conditions,
		"Machines":   rep.machineRows(), "Acceptances": slices.DeleteFunc(slices.Clone(rep.exceptions), func(a api.Acceptance) bool { return a.Exclude }),
		"Strict":    rep.strictSince(),
		"Approvals": rep.approvals, "Reasons": rep.reasons, "Failures": rep.failures, "Restarts": rep.restarts,
	})
}

// updateTable is one of the page's tables of updates.
type updateTable int

const (
	tableMissing updateTable = iota
	tableAccepted
	tableExcluded
	tablePatched
	tableUndone
)

func (f *finding) table() updateTable {
	switch {
	case f.undone:
		return tableUndone
	case f.until != 0:
		return tablePatched
	case f.accepted == nil:
		return tableMissing
	case f.accepted.Exclude:
		return tableExcluded
	}
	return tableAccepted
}

// updateRows returns the rows of each table, the oldest first.
func (rep *report) updateRows() map[updateTable][]*updateRow {
	type shown struct {
		table                              updateTable
		name, arch, installed, version, id string
		kept                               api.KeptCause
	}
	rows := map[shown]*updateRow{}
	tables := map[updateTable][]*updateRow{}
	for f := range rep.findings() {
		key := shown{f.table(), f.Name, f.Arch, f.Installed, f.Version, f.ID, f.Kept}
		r := rows[key]
		if r == nil {
			r = &updateRow{Fix: f.fix, Fixes: rep.fixes[f.upgrade()], Since: f.since}
			rows[key] = r
			tables[key.table] = append(tables[key.table], r)
		}
		if r.lastAgent != f.agent.ID { // the findings of an agent follow each other
			r.Machines++
			r.lastAgent = f.agent.ID
		}
		r.Since = min(r.Since, f.since)
		r.Longest = max(r.Longest, cmp.Or(f.until, rep.to)-f.since)
	}
	for _, table := range tables {
		slices.SortStableFunc(table, func(a, b *updateRow) int {
			return cmp.Or(cmp.Compare(a.Since, b.Since), compareFixes(&a.Fix, &b.Fix))
		})
	}
	return tables
}

// machineRows returns the machines, starting with those that need attention.
func (rep *report) machineRows() (rows []machineRow) {
	for _, m := range rep.machines {
		r := machineRow{Agent: m.ID, Group: rep.groupOf(m.Agent), Caveat: m.caveat(rep.to)}
		for i := range m.gaps {
			r.Patched += m.patched(rep.period, &m.gaps[i])
		}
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
