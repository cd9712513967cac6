package state

import (
	"time"

	"redflag/api"
)

const (
	// runExpectedWithin is how soon after a scheduled date a run of the policy must have reported. The timer starts a
	// run every hour, and a run may take three hours.
	runExpectedWithin = 6 * time.Hour
	// longestPolicySilence is how long a policy may go without a report before it counts as silent.
	longestPolicySilence = 7 * day
)

// oldTimer is the warning for a paused policy whose timer is too old to obey the pause.
var oldTimer = api.PolicyProblem{
	Message: "its timer is too old to obey the pause, and goes on approving updates",
	Hint:    "update redflag on the timer's computer",
}

// Policies returns the status of all policies whose runs have reported to the cluster, sorted by name. The policies'
// signed files are left out.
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

// Policy returns the status of one policy, including its signed file.
func (m *Machine) Policy(name string, now time.Time) (p api.PolicyStatus, ok bool) {
	var row policyRow
	if !m.read(idKey(keyPolicy, name), &row) {
		return p, false
	}
	return m.policyStatus(&row, now), true
}

// policyStatus builds the status of a policy from its stored row. The caller must not hold m.mu.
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
	for _, other := range competingTimers(row.Timers, now) {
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
