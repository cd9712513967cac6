package state

import (
	"slices"
	"strings"
)

// keepLastLabelValues removes each KEY=VALUE term that a later term overrides with another value. Older versions (log
// levels below levelAlternatives) used only the last value of a label.
func keepLastLabelValues(terms []string) []string {
	last := map[string]string{}
	for _, term := range terms {
		key, _, _ := strings.Cut(term, "=")
		last[key] = term
	}
	return slices.DeleteFunc(slices.Clone(terms), func(term string) bool {
		key, _, label := strings.Cut(term, "=")
		return label && last[key] != term
	})
}
