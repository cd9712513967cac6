package api

import (
	"bytes"
	"cmp"
	"encoding/json"
)

// The cluster completes the plan of each rollout that changes machines. These are the values that it uses.
const (
	// CanaryLabel and CanaryRing are the key and the value of the label of the machines that go first.
	CanaryLabel = "ring"
	CanaryRing  = "canary"
	// From SecondWaveFrom machines on, SecondWavePercent of them follow the canaries, before the rest does.
	SecondWaveFrom    = 50
	SecondWavePercent = 10

	defaultFailurePercent = 10
)

// DefaultFailureLimit returns the failure limit of a plan that names none. It tolerates as many failures as SuccessPercent does.
func (p *Plan) DefaultFailureLimit() int {
	return max(defaultFailurePercent, 100-cmp.Or(p.SuccessPercent, 100))
}

// HasFailureLimit reports whether failures can halt the rollout.
func (p *Plan) HasFailureLimit() bool { return p.MaxFailurePercent > 0 || p.NoFailures }

// DropFailureLimit removes the limit, for a rollout whose failures count towards that of another one.
func (p *Plan) DropFailureLimit() { p.MaxFailurePercent, p.NoFailures = 0, false }

// SuccessNeeded returns the percentage of the canaries that must succeed before the next wave opens.
func (p *Plan) SuccessNeeded() int { return cmp.Or(p.SuccessPercent, 100) }

// SuccessNeededIn is SuccessNeeded for any wave, counting from 1. The first wave and those given by labels are canaries.
func (p *Plan) SuccessNeededIn(wave int) int {
	canaries := wave <= 1 || (wave <= len(p.Waves) && len(p.Waves[wave-1].Labels) > 0)
	if canaries || !p.Completed {
		return p.SuccessNeeded()
	}
	return cmp.Or(p.SuccessPercent, 100-defaultFailurePercent)
}

// planFields has the fields of a Plan without its methods.
type planFields Plan

// planJSON is a Plan in JSON, where 0 and false mean something else than a missing field.
type planJSON struct {
	planFields
	MaxFailurePercent *int      `json:"max_failure_percent,omitempty"`
	Soak              *Duration `json:"soak,omitempty"`
	PerSite           *int      `json:"per_site,omitempty"`
	DownloadEarly     *bool     `json:"download_early,omitempty"`
}

// MarshalJSON writes NoFailures, NoSoak, NoSiteLimit and NoEarlyDownload as the zero values of their fields.
func (p Plan) MarshalJSON() ([]byte, error) { return json.Marshal(p.toJSON()) }

func (p *Plan) toJSON() planJSON {
	return planJSON{
		planFields:        planFields(*p),
		MaxFailurePercent: stated(p.MaxFailurePercent, p.NoFailures),
		Soak:              stated(p.Soak, p.NoSoak),
		PerSite:           stated(p.PerSite, p.NoSiteLimit),
		DownloadEarly:     stated(p.DownloadEarly, p.NoEarlyDownload),
	}
}

// UnmarshalJSON is the reverse of MarshalJSON. It accepts unknown fields, which the answers of later versions have.
// Validate refuses them, so that a misspelt field of a request is not lost.
func (p *Plan) UnmarshalJSON(data []byte) error {
	in := p.toJSON() // like any struct, a plan keeps the fields that data lacks
	if err := json.Unmarshal(data, &in); err != nil {
		return err
	}
	*p = Plan(in.planFields)
	p.MaxFailurePercent, p.NoFailures = valueOf(in.MaxFailurePercent)
	p.Soak, p.NoSoak = valueOf(in.Soak)
	p.PerSite, p.NoSiteLimit = valueOf(in.PerSite)
	p.DownloadEarly, p.NoEarlyDownload = valueOf(in.DownloadEarly)
	if err := Decode(bytes.NewReader(data), &planJSON{}); err != nil {
		p.unknown = err.Error()
	}
	return nil
}

// stated returns nil for a zero value, unless the zero is meant.
func stated[T comparable](value T, zeroIsMeant bool) *T {
	var zero T
	if value == zero && !zeroIsMeant {
		return nil
	}
	return &value
}

// valueOf is the reverse of stated.
func valueOf[T comparable](field *T) (value T, zeroIsMeant bool) {
	if field == nil {
		return value, false
	}
	return *field, *field == value
}
