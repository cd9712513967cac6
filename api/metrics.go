package api

import "time"

// The resolutions of the update metrics, and how long the cluster keeps them.
const (
	UpdatesShortStep = 5 * time.Minute
	UpdatesLongStep  = time.Hour
	UpdatesKept      = 30 * 24 * time.Hour
)

// MetricOther is the series for values beyond the limit on distinct series.
const MetricOther = "other"

// UpdateBy is a dimension of the update metrics.
type UpdateBy string

// The dimensions of the update metrics; UpdateByAll is the total.
const (
	UpdateByAll      UpdateBy = ""
	UpdateByArtifact UpdateBy = "artifact"
	UpdateByRegion   UpdateBy = "region"
	UpdateByResult   UpdateBy = "result"
	UpdateByClass    UpdateBy = "class"
)

// UpdateMetrics counts finished commands over a time range.
type UpdateMetrics struct {
	From   time.Time      `json:"from"` // the start of the range
	To     time.Time      `json:"to"`   // the end of the range
	Step   Duration       `json:"step"` // the time that one point covers
	By     UpdateBy       `json:"by,omitempty"`
	Series []UpdateSeries `json:"series"`
}

// UpdateSeries is one series of UpdateMetrics, ordered by time. Steps without a
// finished command are omitted.
type UpdateSeries struct {
	Name   string        `json:"name"`
	Points []UpdatePoint `json:"points"`
}

// UpdatePoint counts the commands that finished within one step.
type UpdatePoint struct {
	At     time.Time       `json:"at"`     // start of the step
	Counts map[State]int64 `json:"counts"` // by terminal state
	// MeanSeconds is the mean time from the first lease to the end. Commands that
	// were never leased are not included.
	MeanSeconds float64 `json:"mean_seconds"`
	// Payload bytes by source.
	FromPeers        int64 `json:"from_peers"`
	FromNodes        int64 `json:"from_nodes"`         // payload bytes from nodes
	FromOtherRegions int64 `json:"from_other_regions"` // payload bytes from other regions
}
