package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
)

// ConditionCounts renders numbers of machines, the most urgent first: "needs restart: 2, up to date: 5".
func ConditionCounts(counts map[api.ConditionCode]int) string {
	codes := slices.Sorted(maps.Keys(counts))
	slices.SortStableFunc(codes, func(a, b api.ConditionCode) int {
		return slices.Index(api.ConditionCodes, a) - slices.Index(api.ConditionCodes, b)
	})
	var parts []string
	for _, code := range codes {
		parts = append(parts, fmt.Sprintf("%s: %d", code.Words(), counts[code]))
	}
	return strings.Join(parts, ", ")
}
