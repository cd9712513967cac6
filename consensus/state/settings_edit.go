package state

import (
	"time"

	"redflag/api"
)

const (
	// keptChanges is the number of changes in the history of settings.
	keptChanges = 5000
	// maxLabelLayers limits the number of settings layers that select by label, because every poll compares them all
	// with the agent's labels.
	maxLabelLayers = 256
	maxEditKeys    = 256
	maxBy          = 256
	// byExpiry is recorded as the author of a change that ends a temporary value.
	byExpiry = "expiry"
)

// EditSettings sets keys on one layer, all or none. An empty value removes a key.
// If Undoes is set, it reverts that change instead, unless one of its keys has
// changed since. The version of the settings is the log index of the entry.
//
// The node that received the request has checked the values against the schema.
// apply does not, because an entry must have the same effect on a version with
// another schema.
type EditSettings struct {
	Layer         string                    `cbor:"1,keyasint,omitempty"`
	Values        map[api.SettingKey]string `cbor:"2,keyasint,omitempty"`
	For           time.Duration             `cbor:"3,keyasint,omitempty"`
	IfVersion     uint64                    `cbor:"4,keyasint,omitempty"`
	By            string                    `cbor:"5,keyasint,omitempty"`
	CorrelationID string                    `cbor:"6,keyasint,omitempty"`
	Undoes        uint64                    `cbor:"7,keyasint,omitempty"`
}

func (EditSettings) entryType() EntryType { return TypeEditSettings }

func (e EditSettings) apply(t *tx) []*api.Error { return singleResult(e.edit(t)) }

func (e EditSettings) edit(t *tx) *api.Error {
	if v := t.machine.index.settings.version(); e.IfVersion != 0 && e.IfVersion != v {
		return api.Errorf(api.CodeStale, "the settings are at version %d, not %d", v, e.IfVersion).
			WithHint("read the settings again, then repeat the change")
	}
	if e.Undoes != 0 {
		return e.undo(t)
	}
	layer, err := e.check(t)
	if err != nil {
		return err
	}
	row := t.machine.index.settings.rows[layer.String()].row
	edits := make([]settingEdit, 0, len(e.Values))
	for k, v := range e.Values {
		edit := settingEdit{key: k, value: v}
		if v != "" && e.For > 0 {
			edit.expires = t.now.Add(e.For)
			edit.lasting = row.permanentValue(k)
		}
		edits = append(edits, edit)
	}
	t.editSettings(layer, edits, api.SettingsRecord{By: e.By, CorrelationID: e.CorrelationID})
	return nil
}

// check validates the edit, and returns the settings layer that the edit changes. A layer holds the settings for the
// cluster, a region, some labels, an agent or a node.
func (e EditSettings) check(t *tx) (api.SettingsLayer, *api.Error) {
	layer, err := api.ParseSettingsLayer(e.Layer)
	if err != nil {
		return layer, toAPIError(err)
	}
	if len(e.Values) == 0 || len(e.Values) > maxEditKeys || e.For < 0 {
		return layer, api.Errorf(api.CodeInvalid, "a change names 1 to %d settings", maxEditKeys)
	}
	sets := false
	for k, v := range e.Values {
		if checkID("setting", string(k)) != nil || len(v) > maxSettingValue {
			return layer, api.Errorf(api.CodeInvalid, "setting %.200q has an invalid name or a value that is too long", string(k))
		}
		sets = sets || v != ""
	}
	if !sets {
		return layer, nil
	}
	return layer, t.checkLayer(layer)
}

// checkLayer refuses a settings layer (the settings for one target) if the target is an unknown agent or node. It
// also refuses a new layer that selects by labels, if there are too many such layers already.
func (t *tx) checkLayer(layer api.SettingsLayer) *api.Error {
	switch layer.Kind {
	case api.LayerAgent:
		if _, ok := t.machine.index.ordinals[layer.Name]; !ok {
			return api.Errorf(api.CodeNotFound, "there is no agent %q", layer.Name).WithHint("redflag agents")
		}
	case api.LayerNode:
		if !t.get(idKey(keyNode, layer.Name), &api.Node{}) {
			return api.Errorf(api.CodeNotFound, "there is no node %q", layer.Name).WithHint("redflag nodes")
		}
	case api.LayerLabel:
		x := t.machine.index.settings
		if _, known := x.rows[layer.String()]; !known && len(x.labels) >= maxLabelLayers {
			return api.Errorf(api.CodeConflict, "%d label layers are too many", maxLabelLayers).
				WithHint("unset one first: redflag settings --layers")
		}
	case api.LayerCluster, api.LayerRegion:
	}
	return nil
}

// undo restores the values that a change replaced.
func (e EditSettings) undo(t *tx) *api.Error {
	var done historyRow
	if !t.get(historyKey(e.Undoes), &done) {
		return api.Errorf(api.CodeNotFound, "there is no change %d of the settings", e.Undoes).WithHint("redflag settings history")
	}
	if done.UndoneBy != 0 {
		return api.Errorf(api.CodeConflict, "change %d was undone by change %d", e.Undoes, done.UndoneBy)
	}
	if done.isExpiry() {
		return api.Errorf(api.CodeConflict, "change %d is the end of a temporary value", e.Undoes).WithHint("set that value again")
	}
	layer, err := api.ParseSettingsLayer(done.Layer)
	if err != nil {
		return toAPIError(err)
	}
	row := t.machine.index.settings.rows[layer.String()].row
	back := make([]settingEdit, 0, len(done.Edits))
	for _, edit := range done.Edits {
		if row.Values[edit.Key] != edit.New {
			return t.errChangedSince(edit, row)
		}
		old := settingEdit{key: edit.Key, value: edit.Old, expires: edit.OldExpires, lasting: done.Lasting[edit.Key]}
		if t.hasExpired(old.expires) {
			old = restorePermanent(old.key, old.lasting)
		}
		back = append(back, old)
	}
	change := t.editSettings(layer, back, api.SettingsRecord{By: e.By, CorrelationID: e.CorrelationID, Undoes: e.Undoes})
	done.UndoneBy = change
	t.put(historyKey(e.Undoes), done)
	return nil
}

// errChangedSince returns the error for an edit that cannot be undone, because the setting has changed since.
func (t *tx) errChangedSince(edit api.SettingEdit, row settingsRow) *api.Error {
	switch now := row.Values[edit.Key]; {
	case t.hasExpired(edit.Expires):
		return api.Errorf(api.CodeConflict, "that value of %s has already expired", edit.Key).WithHint("redflag settings --layers shows today's values")
	case now == "":
		return api.Errorf(api.CodeConflict, "setting %s has been unset since", edit.Key).WithHint("set the value that you want")
	default:
		return api.Errorf(api.CodeConflict, "setting %s has changed since, to %q by change %d", edit.Key, now, row.Details[edit.Key].Change).
			WithHint("undo that one first, or set the value that you want")
	}
}

// hasExpired reports whether the time end has been reached. The zero time never expires.
func (t *tx) hasExpired(end time.Time) bool { return !end.IsZero() && !t.now.Before(end) }

// isExpiry reports whether the cluster made this change to end a temporary value. Checking the author's name is not
// enough, because an operator could have the same name.
func (h historyRow) isExpiry() bool {
	return h.By == byExpiry && h.CorrelationID == ""
}

// expireSettings removes the temporary settings that have expired, and restores the permanent values that they were
// hiding.
func (t *tx) expireSettings() {
	x := t.machine.index.settings
	if x.nextExpiry.IsZero() || t.now.Before(x.nextExpiry) {
		return
	}
	x.nextExpiry = time.Time{}
	for _, name := range x.names() {
		l := x.rows[name]
		var edits []settingEdit
		for k, d := range l.row.Details {
			if t.hasExpired(d.Expires) {
				edits = append(edits, restorePermanent(k, d.Lasting))
			}
		}
		if len(edits) > 0 {
			t.editSettings(l.layer, edits, api.SettingsRecord{By: byExpiry})
		}
		x.noteExpiry(x.rows[name].row)
	}
}
