package api

import "time"

// Price estimates what a rollout will cost the links of its sites.
type Price struct {
	Machines int   `json:"machines"`
	Bytes    int64 `json:"bytes"` // of all sites
	// Sites begins with those that cannot afford the rollout. Among equals the most expensive comes first.
	Sites []SitePrice `json:"sites"`
	// Summary, Warnings and Notes are for people. Warnings are about allowances and, if the request has a plan, about
	// what cannot work. Notes say what the figures leave out.
	Summary  string   `json:"summary"`
	Warnings []string `json:"warnings,omitempty"`
	Notes    []string `json:"notes,omitempty"`
	// Plan is that of the request, with the defaults that the rollout would get.
	Plan *Plan `json:"plan,omitempty"`
	// Waves and End, the earliest time of the last change, are set if the request has a plan. End is zero for never.
	Waves []WaveForecast `json:"waves,omitempty"`
	End   time.Time      `json:"end,omitzero"`
}

// SitePrice is the part of a Price that one site pays.
type SitePrice struct {
	Site     string `json:"site"`
	Machines int    `json:"machines"` // that the rollout selects
	// Bytes will cross the link, headers included. Incomplete says that images of unknown size come on top.
	Bytes      int64 `json:"bytes"`
	Incomplete bool  `json:"incomplete,omitempty"`
	// Seconds is how long Bytes take at Rate, the lowest of the caps and the measured rate. Both are missing if
	// neither is known. Without Measured the link may be slower.
	Seconds  int64 `json:"seconds,omitempty"`
	Rate     Rate  `json:"rate,omitempty"`
	Measured bool  `json:"measured,omitempty"`
	// Allowance is missing for a site without one. Otherwise it is "fits", "waits" (up to Until), "never" (a machine
	// needs more than a whole allowance), "passes" (urgent, although it does not fit) or "unknown" (see Incomplete).
	Allowance string    `json:"allowance,omitempty"`
	Until     time.Time `json:"until,omitzero"`
	// Left is the part of the allowance that this rollout may use now.
	Left int64 `json:"left,omitempty"`
}
