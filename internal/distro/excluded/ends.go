package excluded

import (
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Ends says when the entries of exclusions end. It lacks those that have no end. Only a machine that leaves RedFlag
// needs it: all others keep an exclusion until a node says that it is over.
type Ends map[string]time.Time

// settingEnds is the key under which an agent gets its Ends, like setting.
const settingEnds api.SettingKey = "patches.excluded_until"

// EndsOf returns the ends of some exclusions. An entry that several of them have lasts as long as any.
func EndsOf(all []api.Acceptance) Ends {
	ends := Ends{}
	for _, e := range all {
		for _, entry := range e.Packages {
			if before, seen := ends[entry]; !seen || e.Until.IsZero() || (!before.IsZero() && e.Until.After(before)) {
				ends[entry] = e.Until
			}
		}
	}
	maps.DeleteFunc(ends, func(_ string, end time.Time) bool { return end.IsZero() })
	return ends
}

// AddTo adds the ends to the settings of an agent.
func (e Ends) AddTo(s *api.AgentSettings) {
	var words []string
	for _, entry := range slices.Sorted(maps.Keys(e)) {
		words = append(words, entry+"@"+e[entry].UTC().Format(time.RFC3339))
	}
	if words != nil {
		s.Values[settingEnds] = strings.Join(words, " ")
	}
}

// EndsIn returns the ends that AddTo has added.
func EndsIn(s api.Settings) Ends {
	ends := Ends{}
	for word := range strings.FieldsSeq(s.Values[settingEnds]) {
		entry, text, _ := strings.Cut(word, "@")
		if end, err := time.Parse(time.RFC3339, text); err == nil {
			ends[entry] = end
		}
	}
	return ends
}
