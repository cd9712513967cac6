package state

import (
	"time"

	"redflag/api"
)

const (
	// runExpectedWithin is how soon after the start of a date a run must have reported. The timer starts one every hour,
	// which may take three.
	runExpectedWithin = 6 * time.Hour
	// longestPolicySilence is how long the timer's machine may be off between two dates.
	longestPolicySilence = 7 * day
)

// Policies returns the policies that runs have reported, sorted by name.
func (m *Machine) Policies(now time.Time) []api.PolicyStatus {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil
	}
	rows, err := policyRows(m.db)
	m.fail(err)
	var all []api.PolicyStatus
	for _, row := range rows {
		p := api.PolicyStatus{Name: row.Name, PolicyReport: row.Report, LastRun: row.At, By: row.By}
		p.Silent = now.Sub(row.At) > longestPolicySilence
		if len(p.Next) > 0 && now.Sub(p.Next[0]) > runExpectedWithin {
			p.Missed = p.Next[0]
		}
		all = append(all, p)
	}
	return all
}

// PolicyReport returns the last report of a policy, or the zero value.
func (m *Machine) PolicyReport(name string) api.PolicyReport {
	var row policyRow
	m.read(idKey(keyPolicy, name), &row)
	return row.Report
}
