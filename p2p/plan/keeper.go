package plan

import (
	"crypto/sha256"
	"slices"
)

// Keeper returns the member that is responsible for a key, chosen by rendezvous hashing (Thaler and Ravishankar,
// 1998). If members have different views of the group, several may consider themselves responsible, but at least one
// always does.
func Keeper(key string, members []string) string {
	if len(members) == 0 {
		return ""
	}
	return Ranked(key, members)[0]
}

// Ranked returns the members in the order in which they are responsible for a key.
func Ranked(key string, members []string) []string {
	weights := make(map[string][]byte, len(members))
	for _, id := range members {
		sum := sha256.Sum256([]byte(id + "\x00" + key))
		weights[id] = sum[:]
	}
	return slices.SortedFunc(slices.Values(members), func(a, b string) int { return slices.Compare(weights[b], weights[a]) })
}
