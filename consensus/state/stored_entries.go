package state

import "redflag/api"

// ChangeSettings sets keys of the cluster layer, all or none; an empty value
// removes a key. The version of the settings is the log index of the entry. It is
// replaced by EditSettings, but existing logs still contain it.
type ChangeSettings struct {
	Values map[api.SettingKey]string `cbor:"1,keyasint"`
	By     string                    `cbor:"2,keyasint,omitempty"`
}

func (ChangeSettings) entryType() EntryType { return TypeChangeSettings }

func (e ChangeSettings) apply(t *tx) []*api.Error {
	change := api.SettingsChange{Values: e.Values}
	if err := change.Validate(); err != nil {
		return singleResult(toAPIError(err))
	}
	var row settingsRow
	t.get(keySettings, &row)
	if row.Values == nil {
		row.Values = map[api.SettingKey]string{}
	}
	for k, v := range e.Values {
		if v == "" {
			delete(row.Values, k)
		} else {
			row.Values[k] = v
		}
	}
	for k := range e.Values {
		delete(row.Details, k)
	}
	row.Version = t.index
	row.By = e.By
	t.putLayer(api.SettingsLayer{}, row)
	return singleResult(nil)
}
