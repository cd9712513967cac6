package plan

import (
	"crypto/sha256"
	"slices"
)

// Keeper returns the member that is responsible for a key: the first by rendezvous hashing (Thaler
// and Ravishankar, 1998). If members see only some of the others, several may be responsible, but
// never none: the member that ranks first overall also ranks first in every subset that contains it.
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
