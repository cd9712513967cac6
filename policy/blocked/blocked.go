// Package blocked reads and describes the package versions that stopped patch sets block, for the operator's programs.
//
// It must never decide what is blocked: the replicated state does.
package blocked

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
)

// List returns the blocks that apply to any machine of a selector, or without terms all blocks.
func List(ctx context.Context, client *api.Client, terms ...string) ([]api.PatchBlock, error) {
	var all []api.PatchBlock
	err := client.Do(ctx, http.MethodGet, "/v1/patchsets/blocks?"+url.Values{"select": terms}.Encode(), nil, &all)
	return all, err
}

// Versions names at most so many versions of a block.
func Versions(b api.PatchBlock, most int) string {
	var names []string
	for _, v := range b.Versions {
		names = append(names, v.Name+" "+v.Version)
	}
	slices.Sort(names)
	names = slices.Compact(names) // one for all architectures
	return text.OneLine(cmp.Or(text.Some(names, len(names), most), "the versions of "+b.Set))
}

// Why says which stop has caused a block, and what has failed.
func Why(b api.PatchBlock) string {
	const mostAgents = 3
	why := fmt.Sprintf("rollout %s %s on %s", b.Rollout, b.Cause.Words(), b.Since.UTC().Format("2006-01-02"))
	if b.Scope != nil {
		why += " for " + b.Scope.String()
	}
	if len(b.Agents) > 0 {
		why += "; it failed on " + text.Some(b.Agents, len(b.Agents), mostAgents)
	}
	if detail := cmp.Or(b.Failure, b.Reason); detail != "" {
		why += ": " + detail
	}
	return text.OneLine(why)
}
