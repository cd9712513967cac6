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

// oldTimer is the warning of a paused policy that a timer of an earlier version has run since.
var oldTimer = api.PolicyProblem{
	Message: "its timer is too old to obey the pause, and goes on approving updates",
	Hint:    "update redflag on the timer's computer",
}

// Policies returns the policies that runs have reported, sorted by name and without their files.
func (m *Machine) Policies(now time.Time) (all []api.PolicyStatus) {
	for _, row := range m.allPolicyRows() {
		row.Report.Signed = nil
		all = append(all, m.policyStatus(&row, now))
	}
	return all
}

func (m *Machine) allPolicyRows() []policyRow {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil
	}
	rows, err := policyRows(m.db)
	m.fail(err)
	return rows
}

// Policy returns one policy with its file.
func (m *Machine) Policy(name string, now time.Time) (p api.PolicyStatus, ok bool) {
	var row policyRow
	if !m.read(idKey(keyPolicy, name), &row) {
		return p, false
	}
	return m.policyStatus(&row, now), true
}

// policyStatus must be called without the lock.
func (m *Machine) policyStatus(row *policyRow, now time.Time) api.PolicyStatus {
	p := api.PolicyStatus{Name: row.Name, PolicyReport: row.Report, LastRun: row.At, By: row.By, Pause: row.Pause}
	p.Silent = now.Sub(row.At) > longestPolicySilence
	if len(p.Next) > 0 && now.Sub(p.Next[0]) > runExpectedWithin {
		p.Missed = p.Next[0]
	}
	if p.Pause != nil && row.hasOldTimer() {
		p.Warnings = append(p.Warnings, oldTimer)
	}
	canRun := func(timer api.PolicyTimer) bool {
		o, ok := m.Operator(timer.By)
		return ok && o.Live(now)
	}
	for _, other := range rivals(row.Timers, now) {
		if canRun(other) && canRun(p.Timer()) {
			p.OtherTimer = &other
			break
		}
	}
	return p
}

// PolicyReport returns the last report of a policy, or the zero value.
func (m *Machine) PolicyReport(name string) api.PolicyReport {
	var row policyRow
	m.read(idKey(keyPolicy, name), &row)
	return row.Report
}
