package meter

import (
	"iter"

	"redflag/api"
)

// Flows yields the traffic of each purpose, with the name that it has in JSON.
func Flows(t api.Traffic) iter.Seq2[string, api.Flow] {
	return func(yield func(string, api.Flow) bool) {
		_ = yield("payloads", t.Payloads) && yield("packages", t.Packages) && yield("images", t.Images) &&
			yield("polls", t.Polls) && yield("cluster", t.Cluster)
	}
}
