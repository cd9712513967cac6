package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Wave is the total number of agents released once the wave is open, as a number or
// as a percentage of all agents. A wave with Labels releases the agents that have them.
type Wave struct {
	Agents  int               `json:"agents,omitempty" cbor:"1,keyasint,omitempty"`  // how many agents are released in all
	Percent int               `json:"percent,omitempty" cbor:"2,keyasint,omitempty"` // the percentage of agents released in all
	Labels  map[string]string `json:"labels,omitempty" cbor:"3,keyasint,omitempty"`  // releases the agents with these labels
}

// String returns the wave in the form that ParseWave reads.
func (w Wave) String() string {
	switch {
	case len(w.Labels) > 0:
		return Selector{Labels: w.Labels}.String()
	case w.Percent > 0:
		return strconv.Itoa(w.Percent) + "%"
	}
	return strconv.Itoa(w.Agents)
}

// ParseWave parses "10", "25%" or "label:KEY=VALUE".
func ParseWave(s string) (Wave, error) {
	var w Wave
	if strings.Contains(s, "=") {
		selector, err := ParseSelector(s)
		if !selector.All && len(selector.Regions)+len(selector.Agents) == 0 {
			return Wave{Labels: selector.Labels}, err
		}
	}
	into := &w.Agents
	if strings.Contains(s, "%") {
		into = &w.Percent
	}
	v, err := ParsePercent(s)
	if err != nil || v < 1 || (into == &w.Percent && v > 100) {
		return w, Errorf(CodeInvalid, "wave %.20q is not understood", s).
			WithHint("use a number of agents, a percentage of all or a label, such as 10, 25%% or label:ring=canary")
	}
	*into = v
	return w, nil
}

// Size returns the number of agents that are released once the wave is open, out of
// total.
func (w Wave) Size(total int) int {
	n := w.Agents
	if w.Percent > 0 {
		n = (total*w.Percent + 99) / 100
	}
	return min(n, total)
}

// Plan says in which steps, when and under which conditions a rollout proceeds. If the rollout changes machines, the
// cluster fills in what a request leaves out, and its answers have the completed plan.
type Plan struct {
	// Waves release agents step by step. Agents beyond the last wave form one more wave. By default the machines with the
	// label ring=canary go first, or else one machine, and from 50 machines on a tenth follows. 100 percent is a single wave.
	Waves []Wave `json:"waves,omitempty" cbor:"1,keyasint,omitempty"`
	// RegionOrder releases the agents of these regions first, in this order. If
	// Waves is empty, each of these regions is a wave.
	RegionOrder []string `json:"region_order,omitempty" cbor:"2,keyasint,omitempty"`
	// SuccessPercent is the part of a wave that must succeed before the next wave
	// opens. By default all canaries must succeed, and 90 percent of a later wave.
	SuccessPercent int `json:"success_percent,omitempty" cbor:"3,keyasint,omitempty"`
	// MaxFailurePercent halts the rollout when a larger part of a wave has failed. The default is 10. A 0 in JSON
	// tolerates no failure, and 100 all.
	MaxFailurePercent int `json:"max_failure_percent,omitempty" cbor:"4,keyasint,omitempty"`
	// Dynamic adds the agents that match the selector later, until the rollout expires. An install
	// does not need it, because its version is assigned to them.
	Dynamic bool     `json:"dynamic,omitempty" cbor:"5,keyasint,omitempty"`
	Windows []Window `json:"windows,omitempty" cbor:"6,keyasint,omitempty"`
	Gates   Gates    `json:"gates" cbor:"7,keyasint"`
	// Retries says which failures are retried. If it is empty, every failure is
	// final.
	Retries RetryPolicy `json:"retries,omitempty" cbor:"8,keyasint,omitempty"`
	// Timeout limits a command, from its first lease and without the time that it waits.
	// Expiry limits the whole rollout, from its creation. An install without one goes on for as long as it has work.
	Timeout Duration `json:"timeout,omitempty" cbor:"9,keyasint,omitempty"`
	Expiry  Duration `json:"expiry,omitempty" cbor:"10,keyasint,omitempty"`
	// Soak is how long an agent must stay well after its command before it counts as succeeded in its
	// wave. The default is the setting rollout.soak. With "0s" in JSON, machines are not watched.
	Soak Duration `json:"soak,omitempty" cbor:"11,keyasint,omitempty"`
	// FetchAhead lets machines download outside of the maintenance windows, within FetchWindows if there are
	// any, and change in their window even if they reach no node then.
	FetchAhead   bool     `json:"fetch_ahead,omitempty" cbor:"12,keyasint,omitempty"`
	FetchWindows []Window `json:"fetch_windows,omitempty" cbor:"13,keyasint,omitempty"`
	// KeepEarlier keeps the commands for earlier versions, which this rollout would replace otherwise.
	KeepEarlier bool `json:"keep_earlier,omitempty" cbor:"14,keyasint,omitempty"`
	// Urgent pauses other downloads of a machine, and passes SettingFreeze.
	Urgent bool `json:"urgent,omitempty" cbor:"15,keyasint,omitempty"`
	// PerSite is how many machines of a site may be changing or in their soak at a time. The default is HalfSite, and a 0
	// in JSON means all. PerLabel is the same for the machines that have one value of a label, by the label's key.
	PerSite  int            `json:"per_site,omitempty" cbor:"16,keyasint,omitempty"`
	PerLabel map[string]int `json:"per_label,omitempty" cbor:"17,keyasint,omitempty"`
	// OverrideHoldsAfter is the age of the rollout from which machines change although they are held; 0 means never.
	OverrideHoldsAfter Duration `json:"override_holds_after,omitempty" cbor:"18,keyasint,omitempty"`
	// NoTurns keeps a rollback from inheriting PerSite and PerLabel from the install that it undoes.
	NoTurns bool `json:"no_turns,omitempty" cbor:"19,keyasint,omitempty"`
	// IgnoreWindows lifts SettingWindows, Windows and FetchWindows for 24 hours from the creation of this rollout or of a
	// retry, but not for follow-ups. It needs the role admin, as that setting does. Freezes, holds and an agent's own windows
	// still count.
	IgnoreWindows bool `json:"ignore_windows,omitempty" cbor:"20,keyasint,omitempty"`
	// IgnoreWindowsUntil is when IgnoreWindows ends. Nodes set it in their answers; leave it out of a request.
	IgnoreWindowsUntil time.Time `json:"ignore_windows_until,omitzero" cbor:"-"`
	// DownloadEarly lets the machines of an open wave download an install before their maintenance windows. Unlike with
	// FetchAhead, which takes precedence, such a machine begins only if a node allows that in its window. A metered machine
	// does not download early in the first of several waves. It is on unless JSON says false.
	DownloadEarly bool `json:"download_early,omitempty" cbor:"21,keyasint,omitempty"`
	// AtOnce lets all machines of a rollback begin outside of SettingWindows, as broken ones do anyway. A reboot still waits
	// for the window, and an agent's own windows still count. It needs the role admin, as that setting does.
	AtOnce bool `json:"at_once,omitempty" cbor:"22,keyasint,omitempty"`
	// Force makes the machines of a reboot go down although they might not come back as they are, for example because a disk
	// asks for a passphrase. Windows, holds and the agent's permission to reboot still count.
	Force bool `json:"force,omitempty" cbor:"30,keyasint,omitempty"`

	// In Go, a zero value asks for the default. These fields ask for the zero of MaxFailurePercent, Soak, PerSite and
	// DownloadEarly instead.
	NoFailures      bool `json:"-" cbor:"23,keyasint,omitempty"`
	NoSoak          bool `json:"-" cbor:"24,keyasint,omitempty"`
	NoSiteLimit     bool `json:"-" cbor:"25,keyasint,omitempty"`
	NoEarlyDownload bool `json:"-" cbor:"26,keyasint,omitempty"`

	// Completed means that the cluster has filled in the defaults. Without it, a missing limit is no limit, and the last of
	// several waves has no soak unless its machines take turns. The cluster sets this field and the next two.
	Completed bool `json:"completed,omitempty" cbor:"27,keyasint,omitempty"`
	// DefaultWaves means that the cluster has chosen Waves. It then replaces canaries that are all offline.
	DefaultWaves bool `json:"default_waves,omitempty" cbor:"28,keyasint,omitempty"`
	// HalfSite means that at most half of a site's machines change at a time, but at least one.
	HalfSite bool `json:"half_site,omitempty" cbor:"29,keyasint,omitempty"`

	unknown string // the error about a field of the JSON that this version lacks
}

// Defaults of Plan.Timeout and Plan.Expiry.
const (
	DefaultTimeout = Duration(24 * time.Hour)
	DefaultExpiry  = Duration(14 * 24 * time.Hour)
)

const (
	maxWaves    = 64
	maxTimeout  = Duration(30 * 24 * time.Hour)
	maxExpiry   = Duration(400 * 24 * time.Hour)
	leastExpiry = Duration(time.Second)
)

// CommandTimeout returns Timeout or its default.
func (p *Plan) CommandTimeout() time.Duration {
	if p.Timeout == 0 {
		return time.Duration(DefaultTimeout)
	}
	return time.Duration(p.Timeout)
}

// RolloutExpiry returns Expiry or its default. Soaks or holds that would use up the default come on top of it.
func (p *Plan) RolloutExpiry() time.Duration {
	expiry := cmp.Or(p.Expiry, DefaultExpiry)
	if waits := max(p.allSoaks(), p.OverrideHoldsAfter); p.Expiry == 0 && waits >= expiry {
		expiry += min(waits, maxExpiry-expiry)
	}
	return time.Duration(expiry)
}

func (p *Plan) allSoaks() Duration {
	return p.Soak * Duration(cmp.Or(len(p.Waves), len(p.RegionOrder), 1))
}

// HasWaves reports whether the plan names waves, or regions that are waves.
func (p *Plan) HasWaves() bool { return len(p.Waves)+len(p.RegionOrder) > 0 }

// HasAlternatives reports whether any wave names several values for one label.
func (p *Plan) HasAlternatives() bool {
	return slices.ContainsFunc(p.Waves, func(w Wave) bool { return Selector{Labels: w.Labels}.HasAlternatives() })
}

// ParseWaves parses waves that are separated by commas, such as "5,25%" or "label:ring=canary,50%".
// The values of a label can be a list as well: "label:site=berlin,newyork".
func ParseWaves(s string) ([]Wave, error) {
	var parts []string
	for part := range strings.SplitSeq(s, ",") {
		last := len(parts) - 1
		if last >= 0 && strings.Contains(parts[last], "=") && !strings.ContainsAny(part, ":=") && strings.Trim(part, "0123456789% ") != "" {
			parts[last] += "," + part
		} else {
			parts = append(parts, part)
		}
	}
	waves := make([]Wave, 0, len(parts))
	for _, part := range parts {
		w, err := ParseWave(part)
		if err != nil {
			return nil, err
		}
		waves = append(waves, w)
	}
	return waves, nil
}

// HasLabelWaves reports whether a wave is given by labels.
func (p *Plan) HasLabelWaves() bool {
	return slices.ContainsFunc(p.Waves, func(w Wave) bool { return len(w.Labels) > 0 })
}

// Validate returns a CodeInvalid error if the plan cannot be carried out, or if
// this machine does not know the time zone of a window.
func (p *Plan) Validate() error {
	if p.unknown != "" {
		return Errorf(CodeInvalid, "the plan is not understood: %.200s", p.unknown).WithHint("check the spelling; /v1/openapi.json lists the fields")
	}
	if err := p.validateForm(); err != nil {
		return err
	}
	return cmp.Or(CheckWindows(p.Windows), CheckWindows(p.FetchWindows))
}

func (p *Plan) validateForm() error {
	if len(p.Waves) > maxWaves || len(p.RegionOrder) > maxWaves {
		return Errorf(CodeInvalid, "the plan has too many waves").WithHint("use %d at most", maxWaves)
	}
	for i, w := range p.Waves {
		kinds := 0
		for _, set := range []bool{w.Agents != 0, w.Percent != 0, len(w.Labels) > 0} {
			if set {
				kinds++
			}
		}
		if w.Agents < 0 || w.Percent < 0 || w.Percent > 100 || kinds != 1 {
			return Errorf(CodeInvalid, "a wave must be a number of agents, a percentage or a label").WithHint("use 10, 25%% or label:ring=canary")
		}
		if err := (Selector{All: true, Labels: w.Labels}).Validate(); err != nil {
			return err
		}
		if len(w.Labels) > 0 && i > 0 && len(p.Waves[i-1].Labels) == 0 {
			return Errorf(CodeInvalid, "wave %s comes after a wave without a label", w).WithHint("put the waves with labels first")
		}
	}
	for _, r := range p.RegionOrder {
		if err := CheckID("region", r); err != nil {
			return err
		}
	}
	if p.SuccessPercent < 0 || p.SuccessPercent > 100 || p.MaxFailurePercent < 0 || p.MaxFailurePercent > 100 {
		return Errorf(CodeInvalid, "a threshold of the plan is not between 0 and 100 percent")
	}
	if p.Timeout != 0 && (p.Timeout < leastExpiry || p.Timeout > maxTimeout) {
		return Errorf(CodeInvalid, "a timeout of %s is out of range", p.Timeout).WithHint("use %s to %s", leastExpiry, maxTimeout)
	}
	if p.Expiry != 0 && (p.Expiry < leastExpiry || p.Expiry > maxExpiry) {
		return Errorf(CodeInvalid, "an expiry of %s is out of range", p.Expiry).WithHint("use %s to %s", leastExpiry, maxExpiry)
	}
	if err := cmp.Or(p.validateSoak(), p.validateTerms()); err != nil {
		return err
	}
	if err := eachWindow(p.Windows, Window.validateForm); err != nil {
		return err
	}
	if err := p.Gates.Validate(); err != nil {
		return err
	}
	return p.Retries.Validate()
}

func (p *Plan) validateSoak() error {
	if p.Soak != 0 && (p.Soak < leastExpiry || p.Soak > maxTimeout) {
		return Errorf(CodeInvalid, "a soak of %s is out of range", p.Soak).WithHint("use %s to %s", leastExpiry, maxTimeout)
	}
	if all := p.allSoaks(); time.Duration(all) >= p.RolloutExpiry() {
		return Errorf(CodeInvalid, "the soaks take %s, and the rollout expires after %s", all, Duration(p.RolloutExpiry())).
			WithHint("use a shorter --soak, or a longer --expires")
	}
	return nil
}
