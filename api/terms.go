package api

import "time"

// Terms are the conditions of a rollout that an agent checks itself, when they matter: those of the
// download while it runs, and those of a change just before it. Times refer to PollResponse.Now.
type Terms struct {
	Gates Gates `json:"gates,omitzero"`
	// FetchAhead, FetchWindows and Urgent are those of the Plan. The windows have the format of ParseWindows.
	FetchAhead   bool   `json:"fetch_ahead,omitempty"`
	FetchWindows string `json:"fetch_windows,omitempty"`
	Urgent       bool   `json:"urgent,omitempty"`
	// DownloadEarly means that the command was sent before its window; see Plan.DownloadEarly.
	DownloadEarly bool `json:"download_early,omitempty"`
	// IgnoreWindowsUntil is that of the Plan.
	IgnoreWindowsUntil time.Time `json:"ignore_windows_until,omitzero"`
	// AtOnce means that a rollback begins outside of the windows of the settings. Its reboot waits for them.
	AtOnce bool `json:"at_once,omitempty"`
	// Force is that of the Plan.
	Force bool `json:"force,omitempty"`
	// Turn means that the change needs the turn of the machine's site, which only a node can give.
	Turn bool `json:"turn,omitempty"`
	// Timeout limits the time that the command works. Waiting does not count.
	Timeout Duration `json:"timeout"`
	// Soak is that of the Plan. The machine undoes a change by itself only until it has been well for that long.
	Soak Duration `json:"soak,omitempty"`
	// AloneUntil is the time until which the agent may begin the change without a node's answer.
	AloneUntil time.Time `json:"alone_until"`
	// HoldsEnd is the time from which the change ignores the machine's holds; zero for never.
	HoldsEnd time.Time `json:"holds_end,omitzero"`
	// End is when the command times out, however long it has waited.
	End time.Time `json:"end"`
	// SkipsEmpty means that the cluster remembers on which machines a patch set has succeeded. So an agent with
	// nothing to install need not record the set as its installed one.
	SkipsEmpty bool `json:"skips_empty,omitempty"`
}

// TakesTurns reports whether the plan limits how many machines of a site or a label change at a time.
func (p *Plan) TakesTurns() bool { return p.HalfSite || p.HasOwnTurns() }

// HasOwnTurns reports whether the operator has given such a limit as a number.
func (p *Plan) HasOwnTurns() bool { return p.PerSite > 0 || len(p.PerLabel) > 0 }

const (
	maxPerLabel = 8
	maxPerSite  = 1_000_000
)

func (p *Plan) validateTerms() error {
	if len(p.FetchWindows) > 0 && !p.FetchAhead {
		return Errorf(CodeInvalid, "a window for fetching needs a rollout that fetches ahead").WithHint("add --fetch-ahead")
	}
	if p.AtOnce && len(p.Windows) > 0 {
		return Errorf(CodeInvalid, "a rollback cannot both begin at once and wait for a window").WithHint("use either --now or --window")
	}
	if p.OverrideHoldsAfter < 0 {
		return Errorf(CodeInvalid, "the time after which holds are overridden is negative").WithHint("use a time such as 3d")
	}
	if time.Duration(p.OverrideHoldsAfter) >= p.RolloutExpiry() {
		return Errorf(CodeInvalid, "holds would be overridden after %s, and the rollout expires after %s", p.OverrideHoldsAfter, Duration(p.RolloutExpiry())).
			WithHint("use a shorter --override-holds-after, or a longer --expires")
	}
	if p.PerSite < 0 || p.PerSite > maxPerSite {
		return Errorf(CodeInvalid, "%d machines per site is out of range", p.PerSite).WithHint("use a number such as 1, or 0 for no limit")
	}
	valid := len(p.PerLabel) <= maxPerLabel
	for key, n := range p.PerLabel { // one error for all, because the order of a map differs between nodes
		valid = valid && n >= 1 && n <= maxPerSite && CheckLabels(map[string]string{key: "x"}) == nil
	}
	if !valid {
		return Errorf(CodeInvalid, "the limits per label are not valid").WithHint("give up to %d keys of labels, each with a number of machines: pair=1", maxPerLabel)
	}
	return eachWindow(p.FetchWindows, Window.validateForm)
}
