package packages

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/fetch/local"
	"redflag/agent/packages/lists"
	"redflag/api"
	"redflag/internal/base/durable"
)

// fileHeld has the last refresh that the allowance has stopped, until one reaches all sources.
const fileHeld = "held"

// held is a refresh that has found newer lists, and could not pay for them.
type held struct {
	At      time.Time `json:"at"`
	Sources []string  `json:"sources"` // by name
	Reason  string    `json:"reason"`
}

// noteHeld records the result of a refresh that has begun at a time, and has missed some of the sources.
func (m *Machine) noteHeld(result error, sources []lists.Source, open missed, began time.Time) error {
	path := filepath.Join(m.AgentLists, fileHeld)
	if len(open) == 0 {
		return os.RemoveAll(path)
	}
	if result == nil {
		return nil
	}
	h := held{At: began, Reason: local.WhyHeld(result.Error())}
	if h.Reason == "" {
		return nil
	}
	for line := range strings.Lines(result.Error()) {
		for _, s := range sources {
			if local.WhyHeld(line) != "" && slices.ContainsFunc(s.URLs, func(url string) bool { return strings.Contains(line, url) }) {
				h.Sources = append(h.Sources, s.Name)
			}
		}
	}
	if h.Sources == nil { // the package manager has not said which
		h.Sources = slices.Sorted(maps.Keys(open))
	}
	return durable.WriteJSON(path, h)
}

// blind returns why the machine cannot see all updates with these sources. That the allowance has held lists back comes
// first, unless a later refresh has missed them for another reason.
func (m *Machine) blind(sources []lists.Source, now time.Time) api.Caveat {
	other := lists.Blind(sources, m.SupportEnd(), now)
	var h held
	if m.own == nil || durable.ReadJSON(filepath.Join(m.AgentLists, fileHeld), maxMissed, &h) != nil {
		return other
	}
	var names []string
	for _, s := range sources {
		if slices.Contains(h.Sources, s.Name) && s.Checked.Before(h.At) {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 || other.Cause != "" && m.lastRefresh().Sub(h.At) > clockStep {
		return other
	}
	return api.Caveat{Cause: api.CaveatHeldLists, Reason: h.Reason + "; not refreshed: " + strings.Join(names, ", ")}
}
