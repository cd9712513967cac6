package state

import (
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Limits of the history of an agent's labels. A value that has been dropped from it is treated as outside of every
// scope.
const (
	maxFormerKeys   = 64 // beyond it, api.AnyLabel stands for all keys
	maxFormerValues = 8
)

// formerRegion is the key of the region in agentRow.Former. No label has it.
const formerRegion = "=region"

// formerValue is a label value or a region that an agent used to have. It shows since when the agent has been inside
// a scope.
type formerValue struct {
	Value string    `cbor:"1,keyasint,omitempty"` // empty if it is forgotten
	Until time.Time `cbor:"2,keyasint"`
}

// setLabels replaces the labels in an agent's row, and records each label value that the agent loses in the agent's
// history.
func (t *tx) setLabels(row *agentRow, labels map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(row.Agent.Labels)) {
		if old := row.Agent.Labels[key]; labels[key] != old {
			t.recordFormerValue(row, key, old)
		}
	}
	row.Agent.Labels = labels
}

func (t *tx) recordFormerValue(row *agentRow, key, value string) {
	values := slices.DeleteFunc(slices.Clone(row.Former[key]), func(f formerValue) bool { return f.Value == value })
	values = append(values, formerValue{value, t.now})
	if len(values) > maxFormerValues {
		values = values[1:]
		values[0].Value = ""
	}
	row.Former = cloneMap(row.Former)
	row.Former[key] = values
	if len(row.Former) > maxFormerKeys {
		row.Former = map[string][]formerValue{api.AnyLabel: {{Until: t.now}}}
	}
}

// enteredScopeAt returns when the agent moved into a scope. That is the last time at which the agent lost a label
// value or a region outside of the scope. It returns the zero time if the agent has never had such a value.
func (r *agentRow) enteredScopeAt(scope api.Selector) (at time.Time) {
	note := func(key string, own []string) {
		for _, f := range r.Former[key] {
			if f.Until.After(at) && !slices.Contains(own, f.Value) {
				at = f.Until
			}
		}
	}
	note(api.AnyLabel, nil)
	for key, values := range scope.Labels {
		note(key, strings.Split(values, ","))
	}
	if len(scope.Regions) > 0 {
		note(formerRegion, scope.Regions)
	}
	return at
}

// Handover records when an agent moved into a scope from outside of it.
type Handover struct {
	Ordinal uint32
	At      time.Time
}

// Handovers returns the agents that have moved into a scope from outside of it, by agent ID.
func (m *Machine) Handovers(scope api.Selector) map[string]Handover {
	m.mu.RLock()
	defer m.mu.RUnlock()
	all := map[string]Handover{}
	for _, row := range m.index.rows {
		if row == nil || len(row.Former) == 0 || !scope.Matches(&row.Agent) {
			continue
		}
		if at := row.enteredScopeAt(scope); !at.IsZero() {
			all[row.Agent.ID] = Handover{row.Ordinal, at}
		}
	}
	return all
}
