package state

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// The queries in this file let a node preview a rollout before proposing it. They only read memory.

// Selected returns the agents that a selector matches.
func (m *Machine) Selected(s api.Selector) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.selectAgents(s)
}

// PlannedWave is a wave that has not opened yet. It will get Size agents out of Candidates. Refills means that any
// agent of a later wave can replace one that is offline.
type PlannedWave struct {
	Size       int
	Candidates *roaring.Bitmap
	Refills    bool
}

// PlannedWaves returns the waves into which a plan would divide the agents in members. preferred is that of
// CreateRollout. It returns an error if a rollout with that plan would be refused.
func (m *Machine) PlannedWaves(plan *api.Plan, members *roaring.Bitmap, preferred ...[]byte) ([]PlannedWave, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	row := rolloutRow{Plan: *plan, Preferred: preferred, Agents: int(members.GetCardinality())}
	var refused *api.Error
	row.Steps, row.Canaries, refused = m.index.labelSteps(plan, members)
	if refused != nil {
		return nil, refused
	}
	if row.Steps == nil {
		row.Steps = m.index.regionSteps(plan, members)
	}
	return m.index.plannedWaves(&row, waveTotals(&row), 0, members), nil
}

// plannedWaves divides members among the waves that have not opened. totals has the cumulative number of agents at
// the end of each wave. earlier is the number of agents in waves that have already opened.
func (x *index) plannedWaves(row *rolloutRow, totals []int, earlier int, members *roaring.Bitmap) (out []PlannedWave) {
	plan := &row.Plan
	var order []*roaring.Bitmap // the same order of preference as in pickAgents
	for _, w := range plan.Waves {
		if len(w.Labels) > 0 {
			order = append(order, x.selectAgents(api.Selector{Labels: w.Labels}))
		}
	}
	for _, region := range plan.RegionOrder {
		order = append(order, x.selectAgents(api.Selector{Regions: []string{region}}))
	}
	order = append(append(order, row.preferredAgents()...), x.all)
	reached := roaring.New()
	taken := roaring.New()
	released := 0
	for i, total := range totals {
		refills := !row.isFixedWave(total)
		total -= earlier
		if i == len(totals)-1 { // the last wave also gets the agents that joined later
			total = max(total, int(members.GetCardinality()))
		}
		for ; int(reached.GetCardinality()) < total && len(order) > 0; order = order[1:] {
			if int(reached.GetCardinality()) <= released {
				taken = reached.Clone()
			}
			reached.Or(roaring.And(members, order[0]))
		}
		out = append(out, PlannedWave{total - released, roaring.AndNot(reached, taken), refills})
		released = total
	}
	return out
}

// Maintenance is a group of agents with the same windows and freezes. Settings has only these two values.
type Maintenance struct {
	Settings api.Settings
	Agents   *roaring.Bitmap
	// Expires is when the first temporary window or freeze ends; zero if none is temporary.
	Expires time.Time
	// Lasting has the settings that apply from Settled on, when the last temporary value has ended.
	Lasting api.Settings
	Settled time.Time
}

// maintenance is a Maintenance without its agents.
type maintenance struct {
	now, lasting     windowsAndFreezes
	expires, settled time.Time
}

type windowsAndFreezes struct{ windows, freezes string }

func (v windowsAndFreezes) settings() api.Settings {
	return api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: v.windows, api.SettingFreeze: v.freezes}}
}

// GroupByMaintenance groups agents by the maintenance windows and change freezes that apply to them. It is faster than
// calling SettingsFor for each agent, which would compare every agent with every layer of settings (such as those for a
// region or a label).
func (m *Machine) GroupByMaintenance(agents *roaring.Bitmap) []Maintenance {
	m.mu.RLock()
	defer m.mu.RUnlock()
	groups := map[maintenance]Maintenance{}
	known := map[*layerChain]maintenance{}
	chains := m.index.maintenanceLayers(agents)
	for it := agents.Iterator(); it.HasNext(); {
		ordinal := it.Next()
		values, ok := known[chains[ordinal]]
		if !ok {
			values = chains[ordinal].maintenance()
			known[chains[ordinal]] = values
		}
		if groups[values].Agents == nil {
			groups[values] = Maintenance{values.now.settings(), roaring.New(), values.expires, values.lasting.settings(), values.settled}
		}
		groups[values].Agents.Add(ordinal)
	}
	return slices.Collect(maps.Values(groups))
}

// layerChain is a linked list of settings layers. Agents with the same layers share one list.
type layerChain struct {
	layerRow
	rest *layerChain
}

// maintenance returns the maintenance windows and change freezes that result from a list of settings layers. A layer
// holds the settings for some agents, such as those of a region. The result has both the current values and the values
// that apply after all temporary settings have expired.
func (c *layerChain) maintenance() (out maintenance) {
	var now, lasting []layerRow
	for ; c != nil; c = c.rest {
		uncovered := settingsRow{Values: map[api.SettingKey]string{}, Details: map[api.SettingKey]settingDetail{}}
		for _, key := range []api.SettingKey{api.SettingWindows, api.SettingFreeze} {
			if l := c.row.permanentValue(key); l != nil {
				uncovered.Values[key] = l.Value
				uncovered.Details[key] = l.Detail
			}
			end := c.row.Details[key].Expires
			if !end.IsZero() && (out.expires.IsZero() || end.Before(out.expires)) {
				out.expires = end
			}
			if end.After(out.settled) {
				out.settled = end
			}
		}
		now = append(now, c.layerRow)
		lasting = append(lasting, layerRow{c.layer, uncovered})
	}
	out.now = effectiveWindowsAndFreezes(now)
	out.lasting = effectiveWindowsAndFreezes(lasting)
	return out
}

func effectiveWindowsAndFreezes(layers []layerRow) windowsAndFreezes {
	best := map[api.SettingKey]api.SettingValue{}
	for _, l := range layers {
		for _, v := range l.values() {
			if have, ok := best[v.Key]; !ok || comparePrecedence(have, v) < 0 {
				best[v.Key] = v
			}
		}
	}
	return windowsAndFreezes{best[api.SettingWindows].Value, allFreezes(layers)}
}

// maintenanceLayers returns, for each agent's ordinal, the settings layers that set maintenance windows or change
// freezes for that agent. A layer holds the settings for some agents, such as those of a region or with a label.
func (x *index) maintenanceLayers(agents *roaring.Bitmap) map[uint32]*layerChain {
	chains := map[uint32]*layerChain{}
	for _, l := range x.settings.rows {
		if l.row.Values[api.SettingWindows] == "" && l.row.Values[api.SettingFreeze] == "" {
			continue
		}
		covered := api.Selector{All: l.layer.Name == "", Labels: l.layer.Labels}
		if l.layer.Kind == api.LayerRegion {
			covered.Regions = []string{l.layer.Name}
		}
		if l.layer.Kind == api.LayerAgent {
			covered.Agents = []string{l.layer.Name}
		}
		longer := map[*layerChain]*layerChain{}
		for it := roaring.And(agents, x.selectAgents(covered)).Iterator(); it.HasNext(); {
			ordinal := it.Next()
			rest := chains[ordinal]
			if longer[rest] == nil {
				longer[rest] = &layerChain{l, rest}
			}
			chains[ordinal] = longer[rest]
		}
	}
	return chains
}

// LabelKeys returns the sorted keys of the labels that agents have.
func (m *Machine) LabelKeys() []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	keys := map[string]bool{}
	for label, agents := range m.index.byLabel {
		if key, _, _ := strings.Cut(label, "="); !keys[key] && agents.Intersects(m.index.all) {
			keys[key] = true
		}
	}
	return slices.Sorted(maps.Keys(keys))
}

// AssignedAmong groups agents by the version of an artifact that is assigned to them.
func (m *Machine) AssignedAmong(artifact string, agents *roaring.Bitmap) map[string]*roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := map[string]*roaring.Bitmap{}
	rest := agents.Clone()
	for _, a := range m.index.assignments {
		if a.row.Artifact != artifact {
			continue
		}
		covered := roaring.And(rest, m.index.coveredAgents(a))
		rest.AndNot(covered)
		if out[a.row.Version] != nil {
			out[a.row.Version].Or(covered)
		} else if !covered.IsEmpty() {
			out[a.row.Version] = covered
		}
	}
	return out
}
