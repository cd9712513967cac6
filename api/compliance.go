package api

import "time"

// ComplianceCounts counts machines by whether they lack security updates.
type ComplianceCounts struct {
	Agents    int `json:"agents"`    // the sum of Compliant, Lacking and Unknown
	Compliant int `json:"compliant"` // can see its security updates, has them, and runs them
	Lacking   int `json:"lacking"`   // the number of machines that lack one
	Overdue   int `json:"overdue"`   // machines in Lacking that have exceeded the time limit
	Unknown   int `json:"unknown"`   // without a recent scan that can see all security updates
}

// Percent returns the percentage of compliant machines, rounded down to a tenth, so 100 means all of them.
func (c ComplianceCounts) Percent() float64 { return float64(1000*c.Compliant/max(1, c.Agents)) / 10 }

// ComplianceDay holds the counts at the end of a UTC day. For today it holds the current counts.
type ComplianceDay struct {
	Day string `json:"day"` // such as 2026-12-24
	ComplianceCounts
}

// FixTimes says how long machines lacked the security updates that they installed in a period.
type FixTimes struct {
	Count         int   `json:"count"`          // one for each package on each machine
	MedianSeconds int64 `json:"median_seconds"` // the median, in seconds
	P95Seconds    int64 `json:"p95_seconds"`    // the 95th percentile, in seconds
}

// ComplianceGroup is the compliance of a group of machines. The counts are those of the last day.
type ComplianceGroup struct {
	// Name is the region, or the value of the label. It is empty for machines without the label.
	Name string `json:"name"`
	ComplianceCounts
	Fixed FixTimes `json:"fixed"`
	// Days begins with the first day on which the group had a machine. It is empty if
	// there are hundreds of groups.
	Days []ComplianceDay `json:"days"`
}

// OverdueAgent is a machine that has lacked a security update for longer than the limit.
type OverdueAgent struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	Since    time.Time `json:"since"`    // since when it has lacked the update
	Packages int       `json:"packages"` // number of security updates that the machine lacks; 0 if it only has to restart
}

// CaveatGroup is the lacking or unknown machines with one cause.
type CaveatGroup struct {
	Cause   CaveatCause `json:"cause"`
	Meaning string      `json:"meaning"` // see CaveatCause.Meaning
	Agents  int         `json:"agents"`
	// Reasons has the details of up to 20 of these machines, by agent.
	Reasons map[string]string `json:"reasons"`
}

// Compliance says how well machines have kept up with security updates over a period.
type Compliance struct {
	From      time.Time         `json:"from"`       // the start of the period
	To        time.Time         `json:"to"`         // the end of the period
	LimitDays int               `json:"limit_days"` // how many days a machine may lack a security update
	Total     ComplianceGroup   `json:"total"`
	Groups    []ComplianceGroup `json:"groups"`
	// Overdue lists up to 1,000 machines, longest overdue first.
	Overdue []OverdueAgent `json:"overdue"`
	// Caveats says why machines are not compliant at the end of the period, the most frequent cause first.
	Caveats []CaveatGroup `json:"caveats,omitempty"`
	// Conditions has the machines by their present conditions, unless the period has ended.
	Conditions []ConditionGroup `json:"conditions,omitempty"`
}
