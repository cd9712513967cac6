package api

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Selector says which agents to act on. Every field that is set must match; within
// Regions and Agents one match is enough. An empty selector matches nothing: All
// must be set to reach every agent.
type Selector struct {
	All     bool     `json:"all,omitempty" cbor:"1,keyasint,omitempty"`     // selects every agent
	Regions []string `json:"regions,omitempty" cbor:"2,keyasint,omitempty"` // selects the agents in any of these regions
	// Labels must all match. A value can be a list of alternatives, such as "berlin,newyork".
	Labels map[string]string `json:"labels,omitempty" cbor:"3,keyasint,omitempty"`
	Agents []string          `json:"agents,omitempty" cbor:"4,keyasint,omitempty"` // selects the agents with these IDs
}

// ParseSelector parses terms of the forms "all", "region:NAME[,NAME…]",
// "label:KEY=VALUE[,VALUE…]" and "agent:ID[,ID…]". Several values of one label are
// alternatives, whether they are in one term or in several. "KEY=VALUE" is short for a label term.
func ParseSelector(terms ...string) (Selector, error) {
	var s Selector
	for _, term := range SplitTerms(terms...) {
		kind, value, err := cutTerm(strings.TrimSpace(term))
		if err != nil {
			return Selector{}, Errorf(CodeInvalid, "%v", err).WithHint(selectorHint)
		}
		switch kind {
		case "all":
			if value != "" {
				return Selector{}, badSelector(term)
			}
			s.All = true
		case "region":
			s.Regions = append(s.Regions, splitList(value)...)
		case "agent":
			s.Agents = append(s.Agents, splitList(value)...)
		case "label":
			k, v, ok := strings.Cut(value, "=")
			if !ok {
				return Selector{}, badSelector(term)
			}
			if s.Labels == nil {
				s.Labels = map[string]string{}
			}
			k = strings.TrimSpace(k)
			s.Labels[k] = addValues(s.Labels[k], splitList(v))
		default:
			return Selector{}, badSelector(term)
		}
	}
	return s, s.Validate()
}

// cutTerm returns the kind of a term and the rest of it.
func cutTerm(term string) (kind, value string, err error) {
	if kind, value, named := strings.Cut(term, ":"); named || term == "all" {
		return kind, value, nil
	}
	key, value, pair := strings.Cut(term, "=")
	switch key = strings.TrimSpace(key); {
	case pair && (key == "region" || key == "agent"):
		return "", "", ambiguous("selector", term, key+":"+value, "label:"+term)
	case ValidID(term):
		return "", "", ambiguous("selector", term, "agent:"+term, "region:"+term)
	}
	return "label", term, nil
}

// termGap matches the space between two terms.
var termGap = regexp.MustCompile(`([^\s,:=])\s+([^\s,:=]+[:=])`)

// SplitTerms splits texts such as "region:eu,us,label:role=kiosk" into terms. A comma or a space
// starts a new term only if a kind or label follows; other commas separate the names within a term.
func SplitTerms(texts ...string) []string {
	var terms []string
	for _, text := range texts {
		parts, from := strings.Split(termGap.ReplaceAllString(text, "$1,$2"), ","), 0
		for i, part := range parts {
			if i > 0 && (strings.ContainsAny(part, ":=") || strings.TrimSpace(part) == "all") {
				terms, from = append(terms, strings.Join(parts[from:i], ",")), i
			}
		}
		terms = append(terms, strings.Join(parts[from:], ","))
	}
	return terms
}

const selectorHint = "use all, region:NAME, label:KEY=VALUE or agent:ID; several values of one label are alternatives: label:site=berlin,newyork"

func badSelector(term string) error {
	return Errorf(CodeInvalid, "selector %q is not understood", term).WithHint(selectorHint)
}

func splitList(s string) []string {
	parts := strings.Split(s, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// addValues adds alternatives to the value of a label in a selector, skipping duplicates.
func addValues(have string, more []string) string {
	var all []string
	if have != "" {
		all = strings.Split(have, ",")
	}
	for _, v := range more {
		if !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	return strings.Join(all, ",")
}

// hasValue reports whether a label's value is one of a selector's alternatives.
func hasValue(alternatives, value string) bool {
	if alternatives == value {
		return true
	}
	for one := range strings.SplitSeq(alternatives, ",") {
		if one == value {
			return true
		}
	}
	return false
}

// HasAlternatives reports whether a label of the selector has several values.
func (s Selector) HasAlternatives() bool {
	for _, v := range s.Labels {
		if strings.Contains(v, ",") {
			return true
		}
	}
	return false
}

// maxSelected is the largest number of agents that a selector can name.
const maxSelected = 1 << 16

// Validate returns a CodeInvalid error when the selector cannot be used.
func (s Selector) Validate() error {
	if len(s.Agents) > maxSelected {
		return Errorf(CodeInvalid, "the selector names %d agents, and at most %d are possible", len(s.Agents), maxSelected).
			WithHint("use region:NAME or label:KEY=VALUE")
	}
	if s.IsEmpty() {
		return Errorf(CodeInvalid, "the selector is empty").
			WithHint("use all, region:NAME, label:KEY=VALUE or agent:ID")
	}
	for _, r := range s.Regions {
		if err := CheckID("region", r); err != nil {
			return err
		}
	}
	for _, a := range s.Agents {
		if err := CheckID("agent", a); err != nil {
			return err
		}
	}
	if len(s.Labels) > maxLabels {
		return CheckLabels(s.Labels)
	}
	for k, alternatives := range s.Labels {
		values := strings.Split(alternatives, ",")
		if len(values) > maxAlternatives {
			return Errorf(CodeInvalid, "the selector has %d values for the label %s, and at most %d are possible", len(values), k, maxAlternatives).
				WithHint("give these agents a label that they have in common: redflag agents label")
		}
		for _, v := range values {
			if err := CheckLabels(map[string]string{k: v}); err != nil {
				return err
			}
		}
	}
	return nil
}

const (
	maxLabels       = 64
	maxAlternatives = 1024
)

// CheckLabels returns a CodeInvalid error if a key or a value is not valid, or if
// there are too many.
func CheckLabels(labels map[string]string) error {
	if len(labels) > maxLabels {
		return Errorf(CodeInvalid, "%d labels are too many", len(labels)).WithHint("use %d at most", maxLabels)
	}
	for k, v := range labels {
		if err := CheckID("label key", k); err != nil {
			return err
		}
		if err := CheckID("label value", v); err != nil {
			return err
		}
	}
	return nil
}

// IsEmpty reports whether no field is set.
func (s Selector) IsEmpty() bool {
	return !s.All && len(s.Regions) == 0 && len(s.Labels) == 0 && len(s.Agents) == 0
}

// Contains reports whether the selector matches every agent that other matches, whatever
// agents there are.
func (s Selector) Contains(other Selector) bool {
	within := func(all, some []string) bool {
		missing := func(v string) bool { return !slices.Contains(all, v) }
		return len(all) == 0 || (len(some) > 0 && !slices.ContainsFunc(some, missing))
	}
	for k, v := range s.Labels {
		some, ok := other.Labels[k]
		if !ok || !containsValues(v, some) {
			return false
		}
	}
	return !s.IsEmpty() && within(s.Regions, other.Regions) && within(s.Agents, other.Agents)
}

// containsValues reports whether the alternatives in some are a subset of the alternatives in all.
func containsValues(all, some string) bool {
	for v := range strings.SplitSeq(some, ",") {
		if !hasValue(all, v) {
			return false
		}
	}
	return true
}

// Matches reports whether the selector includes a.
func (s Selector) Matches(a *Agent) bool {
	if s.IsEmpty() {
		return false
	}
	if len(s.Regions) > 0 && !slices.Contains(s.Regions, a.Region) {
		return false
	}
	if len(s.Agents) > 0 && !slices.Contains(s.Agents, a.ID) {
		return false
	}
	for k, v := range s.Labels {
		if have, ok := a.Labels[k]; !ok || !hasValue(v, have) {
			return false
		}
	}
	return true
}

// String returns the terms in the form that ParseSelector reads.
func (s Selector) String() string {
	var terms []string
	if s.All {
		terms = append(terms, "all")
	}
	if len(s.Regions) > 0 {
		terms = append(terms, "region:"+strings.Join(s.Regions, ","))
	}
	for _, k := range slices.Sorted(maps.Keys(s.Labels)) {
		terms = append(terms, fmt.Sprintf("label:%s=%s", k, s.Labels[k]))
	}
	if len(s.Agents) > 0 {
		terms = append(terms, "agent:"+strings.Join(s.Agents, ","))
	}
	return strings.Join(terms, " ")
}
