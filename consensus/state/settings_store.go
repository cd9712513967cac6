package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// settingsIndex keeps all layers in memory, because every poll computes the
// effective settings of an agent.
type settingsIndex struct {
	rows       map[string]layerRow // by layer name; rows are replaced, never changed
	labels     map[string]layerRow // a second index of the label layers, which each poll compares with the agent's labels
	nextExpiry time.Time           // no value expires before that; zero if none expires
}

type layerRow struct {
	layer api.SettingsLayer
	row   settingsRow
}

func newSettingsIndex() *settingsIndex {
	return &settingsIndex{rows: map[string]layerRow{}, labels: map[string]layerRow{}}
}

func (x *settingsIndex) load(r pebble.Reader) error {
	var cluster settingsRow
	if _, err := getRow(r, keySettings, &cluster); err != nil {
		return err
	}
	x.set(api.SettingsLayer{}, cluster)
	from, to := kindSpan(keySettingsLayer)
	return scanRows(r, from, to, func(key, value []byte) (bool, error) {
		layer, err := api.ParseSettingsLayer(string(key[1:]))
		if err != nil {
			return false, err
		}
		var row settingsRow
		err = unmarshal(value, &row)
		x.set(layer, row)
		return true, err
	})
}

// set stores a settings layer (the settings for one target) in the index. A layer without values is removed instead,
// unless it is the cluster's layer.
func (x *settingsIndex) set(layer api.SettingsLayer, row settingsRow) {
	name := layer.String()
	if len(row.Values) == 0 && name != string(api.LayerCluster) {
		delete(x.rows, name)
		delete(x.labels, name)
		return
	}
	x.rows[name] = layerRow{layer, row}
	if layer.Kind == api.LayerLabel {
		x.labels[name] = x.rows[name]
	}
	x.noteExpiry(row)
}

func (x *settingsIndex) noteExpiry(row settingsRow) {
	for _, d := range row.Details {
		if !d.Expires.IsZero() && (x.nextExpiry.IsZero() || d.Expires.Before(x.nextExpiry)) {
			x.nextExpiry = d.Expires
		}
	}
}

func (x *settingsIndex) version() uint64 { return x.rows[string(api.LayerCluster)].row.Version }

func (x *settingsIndex) names() []string { return slices.Sorted(maps.Keys(x.rows)) }

// layersFor returns the settings layers that apply to a node or an agent. A layer holds the settings for the cluster,
// a region, some labels, an agent or a node.
func (x *settingsIndex) layersFor(t api.SettingsTarget) []layerRow {
	var out []layerRow
	add := func(name string) {
		if l, ok := x.rows[name]; ok {
			out = append(out, l)
		}
	}
	add(string(api.LayerCluster))
	add(api.SettingsLayer{Kind: api.LayerRegion, Name: t.Region}.String())
	if t.Agent != "" {
		for _, l := range x.labels {
			if l.layer.Covers(t) {
				out = append(out, l)
			}
		}
		add(api.SettingsLayer{Kind: api.LayerAgent, Name: t.Agent}.String())
	}
	if t.Node != "" {
		add(api.SettingsLayer{Kind: api.LayerNode, Name: t.Node}.String())
	}
	return out
}

// comparePrecedence compares two values of the same setting; the greater value takes effect. The value for the
// narrower kind of target is greater: an agent beats labels, which beat a region. Ties go to the value whose target
// has more labels, and then to the newer value.
func comparePrecedence(a, b api.SettingValue) int {
	return cmp.Or(
		cmp.Compare(layerRank[a.Layer.Kind], layerRank[b.Layer.Kind]),
		cmp.Compare(len(a.Layer.Labels), len(b.Layer.Labels)),
		cmp.Compare(a.Change, b.Change),
		cmp.Compare(a.Layer.String(), b.Layer.String()),
	)
}

var layerRank = map[api.LayerKind]int{api.LayerRegion: 1, api.LayerLabel: 2, api.LayerAgent: 3, api.LayerNode: 4}

// values returns the settings that are stored for one target (a layer), sorted by key.
func (l layerRow) values() []api.SettingValue {
	out := make([]api.SettingValue, 0, len(l.row.Values))
	for _, k := range slices.Sorted(maps.Keys(l.row.Values)) {
		d := l.row.Details[k]
		out = append(out, api.SettingValue{
			Layer: l.layer, Key: k, Value: l.row.Values[k], By: d.By, At: d.At, Expires: d.Expires, Change: d.Change,
		})
	}
	return out
}

// putLayer writes a settings layer (the settings for one target) to the store and to the index in memory.
func (t *tx) putLayer(layer api.SettingsLayer, row settingsRow) {
	key := keySettings
	if name := layer.String(); name != string(api.LayerCluster) {
		key = idKey(keySettingsLayer, name)
	}
	if len(row.Values) == 0 && layer.Kind != "" && layer.Kind != api.LayerCluster {
		t.delete(key)
	} else {
		t.put(key, row)
	}
	t.machine.index.settings.set(layer, row)
}

// permanentValue returns the value that a key has once its temporary value, if any, has expired. It returns nil if
// the key has no permanent value.
func (r settingsRow) permanentValue(key api.SettingKey) *lastingValue {
	if d := r.Details[key]; r.Values[key] == "" || !d.Expires.IsZero() {
		return d.Lasting
	}
	return &lastingValue{r.Values[key], r.Details[key]}
}

// settingEdit gives a key a value; an empty one removes the key.
type settingEdit struct {
	key     api.SettingKey
	value   string
	expires time.Time
	lasting *lastingValue // the permanent value that returns when this one expires
	// origin, if set, keeps the original author and change number of a restored value. The number breaks ties between
	// label layers.
	origin *settingDetail
}

// restorePermanent returns the edit that ends a temporary value, and restores the permanent one if there is one.
func restorePermanent(key api.SettingKey, lasting *lastingValue) settingEdit {
	if lasting == nil {
		return settingEdit{key: key}
	}
	return settingEdit{key: key, value: lasting.Value, origin: &lasting.Detail}
}

// editSettings applies edits to one settings layer (the settings for one target). It adds the edits to the history as
// one change, and returns the number of that change.
func (t *tx) editSettings(layer api.SettingsLayer, edits []settingEdit, change api.SettingsRecord) uint64 {
	record := historyRow{change, map[api.SettingKey]*lastingValue{}}
	record.Edits = make([]api.SettingEdit, 0, len(edits))
	x := t.machine.index.settings
	cluster := x.rows[string(api.LayerCluster)].row
	cluster.Changes++
	cluster.Version = t.index
	record.Change = cluster.Changes
	record.Version = t.index
	record.At = t.now
	record.By = truncate(record.By, maxBy)
	record.Layer = layer.String()

	row := x.rows[layer.String()].row
	if record.Layer == string(api.LayerCluster) {
		row = cluster
	}
	row.Version = t.index
	row.By = record.By
	row.Values = cloneMap(row.Values)
	row.Details = cloneMap(row.Details)
	slices.SortFunc(edits, func(a, b settingEdit) int { return cmp.Compare(a.key, b.key) })
	for _, e := range edits {
		old := row.Details[e.key]
		record.Edits = append(record.Edits, api.SettingEdit{Key: e.key, Old: row.Values[e.key], New: e.value, OldExpires: old.Expires, Expires: e.expires})
		if old.Lasting != nil {
			record.Lasting[e.key] = old.Lasting
		}
		if e.value == "" {
			delete(row.Values, e.key)
			delete(row.Details, e.key)
			continue
		}
		row.Values[e.key] = e.value
		row.Details[e.key] = *cmp.Or(e.origin, &settingDetail{By: record.By, At: t.now, Expires: e.expires, Change: record.Change, Lasting: e.lasting})
	}
	if record.Layer != string(api.LayerCluster) {
		t.putLayer(api.SettingsLayer{}, cluster)
	}
	t.putLayer(layer, row)
	t.put(historyKey(record.Change), record)
	if record.Change > keptChanges {
		t.delete(historyKey(record.Change - keptChanges))
	}
	return record.Change
}

// bumpSettingsVersion makes an agent fetch its settings again, by raising their version. It is called when the agent's
// labels or region change, because other settings may then apply.
func (t *tx) bumpSettingsVersion(row *agentRow) {
	row.Settings = t.index
}

// cloneMap returns a copy of m that is not nil.
func cloneMap[K comparable, V any](m map[K]V) map[K]V {
	out := make(map[K]V, len(m)+1)
	maps.Copy(out, m)
	return out
}

// Settings returns the cluster-wide settings, without the overrides for regions, labels, agents or nodes.
func (m *Machine) Settings() api.Settings {
	m.mu.RLock()
	defer m.mu.RUnlock()
	row := m.index.settings.rows[string(api.LayerCluster)].row
	return api.Settings{Version: row.Version, Values: row.Values}
}

// SettingsFor returns the effective settings of a node or an agent. The caller must
// not change the values.
func (m *Machine) SettingsFor(t api.SettingsTarget) api.Settings {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index.settings
	version := x.version()
	if ordinal, ok := m.index.ordinals[t.Agent]; ok {
		version = max(version, m.index.rows[ordinal].Settings, m.index.exclusions.Changed)
	}
	// Fast path if only cluster-wide settings exist, because each poll calls this function several times.
	if cluster, ok := x.rows[string(api.LayerCluster)]; ok && len(x.rows) == 1 {
		return api.Settings{Version: version, Values: cluster.row.Values}
	}
	layers := x.layersFor(t)
	if len(layers) == 1 { // only the cluster-wide settings apply, as for nearly every agent
		return api.Settings{Version: version, Values: layers[0].row.Values}
	}
	best := map[api.SettingKey]api.SettingValue{}
	for _, l := range layers {
		for k, v := range l.row.Values {
			now := api.SettingValue{Layer: l.layer, Key: k, Value: v, Change: l.row.Details[k].Change}
			if have, ok := best[k]; !ok || comparePrecedence(have, now) < 0 {
				best[k] = now
			}
		}
	}
	out := api.Settings{Version: version, Values: make(map[api.SettingKey]string, len(best))}
	for k, v := range best {
		out.Values[k] = v.Value
	}
	if _, frozen := best[api.SettingFreeze]; frozen {
		out.Values[api.SettingFreeze] = allFreezes(layers)
	}
	return out
}

// allFreezes joins the change freezes of the given settings layers into one text. It orders the freezes from the
// widest target (the cluster) to the narrowest. A blank value lifts the freezes of all wider layers.
func allFreezes(layers []layerRow) string {
	var values []api.SettingValue
	for _, l := range layers {
		if v, ok := l.row.Values[api.SettingFreeze]; ok {
			values = append(values, api.SettingValue{Layer: l.layer, Value: v, Change: l.row.Details[api.SettingFreeze].Change})
		}
	}
	slices.SortFunc(values, comparePrecedence)
	var all []string
	for _, v := range values {
		if isBlankFreeze(v.Value) {
			all = nil
		} else {
			all = append(all, v.Value)
		}
	}
	return strings.Join(all, "; ")
}

func isBlankFreeze(freeze string) bool { return strings.Trim(freeze, "; \t") == "" }

// ExplainSettings returns all values that apply to the target, by key. The last value in each list takes effect.
// Change freezes are the exception, because their values apply together.
func (m *Machine) ExplainSettings(t api.SettingsTarget) map[api.SettingKey][]api.SettingValue {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := map[api.SettingKey][]api.SettingValue{}
	for _, l := range m.index.settings.layersFor(t) {
		for _, v := range l.values() {
			out[v.Key] = append(out[v.Key], v)
		}
	}
	for _, values := range out {
		slices.SortFunc(values, comparePrecedence)
	}
	return out
}

// SettingsLayers returns all stored settings, sorted by layer. A layer holds the settings for the cluster, a region,
// some labels, an agent or a node.
func (m *Machine) SettingsLayers() []api.SettingValue {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := []api.SettingValue{}
	for _, name := range m.index.settings.names() {
		out = append(out, m.index.settings.rows[name].values()...)
	}
	return out
}

// SettingsHistory returns up to limit changes of the settings whose numbers are lower than before, newest first. If
// before is 0, the list starts with the newest change.
func (m *Machine) SettingsHistory(before uint64, limit int) []api.SettingsRecord {
	limit = clampPageSize(limit)
	from, to := kindSpan(keySettingsHistory)
	if before > 0 {
		to = historyKey(before)
	}
	it, err := m.rows(from, to)
	if err != nil {
		return nil
	}
	out := []api.SettingsRecord{}
	for ok := it.Last(); ok && len(out) < limit; ok = it.Prev() {
		var record historyRow
		if err := unmarshal(it.Value(), &record); err != nil {
			m.fail(err)
			break
		}
		out = append(out, record.SettingsRecord)
	}
	m.fail(it.Close())
	return out
}

// SettingsRecordAt returns the change with this number.
func (m *Machine) SettingsRecordAt(change uint64) (api.SettingsRecord, bool) {
	var record historyRow
	ok := m.read(historyKey(change), &record)
	return record.SettingsRecord, ok
}
