package state

import (
	"math"
	"slices"

	"redflag/api"
)

// SettingAfter returns the value of a setting that would take effect for a target after a change, or the zero value if that
// is the default. A value from the change itself has the highest possible number in its field Change.
func (m *Machine) SettingAfter(t api.SettingsTarget, key api.SettingKey, c api.SettingsChange) api.SettingValue {
	values := m.ExplainSettings(t)[key]
	if value, changed := c.Values[key]; changed && c.Layer.Covers(t) {
		values = slices.DeleteFunc(values, func(v api.SettingValue) bool { return v.Layer.String() == c.Layer.String() })
		if value != "" {
			values = append(values, api.SettingValue{Layer: c.Layer, Key: key, Value: value, Change: math.MaxUint64})
		}
	}
	if len(values) == 0 {
		return api.SettingValue{}
	}
	return slices.MaxFunc(values, comparePrecedence)
}
