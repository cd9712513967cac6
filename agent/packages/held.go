package packages

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/local"
	"redflag/agent/packages/lists"
	"redflag/api"
	"redflag/internal/durable"
)

// fileHeld has the last refresh that the allowance has stopped, until one reaches all sources.
const fileHeld = "held"

// held is a refresh that has found newer lists, and could not pay for them.
type held struct {
	At      time.Time `json:"at"`
	Sources []string  `json:"sources"` // the names of those that it has missed
	Reason  string    `json:"reason"`
}

// noteHeld records the result of a refresh that has begun at a time.
func (m *Machine) noteHeld(result error, open missed, began time.Time) error {
	path := filepath.Join(m.AgentLists, fileHeld)
	if len(open) == 0 {
		return os.RemoveAll(path)
	}
	if reason := local.WhyHeld(result); reason != "" {
		return durable.WriteJSON(path, held{began, slices.Sorted(maps.Keys(open)), reason})
	}
	return nil
}

// heldBack returns a caveat if the allowance has kept newer lists from one of these sources.
func (m *Machine) heldBack(sources []lists.Source) api.Caveat {
	var h held
	if m.own == nil || durable.ReadJSON(filepath.Join(m.AgentLists, fileHeld), maxMissed, &h) != nil {
		return api.Caveat{}
	}
	var names []string
	for _, s := range sources {
		if slices.Contains(h.Sources, s.Name) && s.Checked.Before(h.At) {
			names = append(names, s.Name)
		}
	}
	if len(names) == 0 {
		return api.Caveat{}
	}
	return api.Caveat{Cause: api.CaveatHeldLists, Reason: h.Reason + "; not refreshed: " + strings.Join(names, ", ")}
}
