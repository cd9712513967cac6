package api

import "time"

// ComplianceCounts counts machines by whether they lack security updates.
type ComplianceCounts struct {
	Agents    int `json:"agents"`    // the sum of Compliant, Lacking and Unknown
	Compliant int `json:"compliant"` // a recent scan has found no missing security update
	Lacking   int `json:"lacking"`
	Overdue   int `json:"overdue"` // of Lacking, for longer than the limit
	Unknown   int `json:"unknown"` // without a recent scan of a package manager
}

// Percent returns the share of compliant machines, rounded down to a tenth: 100 means all.
func (c ComplianceCounts) Percent() float64 { return float64(1000*c.Compliant/max(1, c.Agents)) / 10 }

// ComplianceDay has the counts at the end of a day in UTC, or at present for today.
type ComplianceDay struct {
	Day string `json:"day"` // such as 2026-12-24
	ComplianceCounts
}

// FixTimes says how long machines lacked the security updates that they installed in a period.
type FixTimes struct {
	Count         int   `json:"count"` // one for each package on each machine
	MedianSeconds int64 `json:"median_seconds"`
	P95Seconds    int64 `json:"p95_seconds"`
}

// ComplianceGroup is the compliance of some machines. The counts are those of the last day.
type ComplianceGroup struct {
	// Name is the region, or the value of the label. It is empty for machines without the label.
	Name string `json:"name"`
	ComplianceCounts
	Fixed FixTimes `json:"fixed"`
	// Days begins with the first day on which the group had a machine. Groups have no days if
	// there are hundreds of groups.
	Days []ComplianceDay `json:"days"`
}

// OverdueAgent is a machine that has lacked a security update for longer than the limit.
type OverdueAgent struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	Since    time.Time `json:"since"`
	Packages int       `json:"packages"` // all security updates that it lacks
}

// Compliance says how well machines have kept up with security updates over a period.
type Compliance struct {
	From      time.Time         `json:"from"`
	To        time.Time         `json:"to"`
	LimitDays int               `json:"limit_days"`
	Total     ComplianceGroup   `json:"total"`
	Groups    []ComplianceGroup `json:"groups"`
	// Overdue has up to 1,000 machines, those that have waited longest first.
	Overdue []OverdueAgent `json:"overdue"`
}
