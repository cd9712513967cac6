package rollouts

import (
	"fmt"
	"maps"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

var rolloutColumns = []string{"ROLLOUT", "WHAT", "TO", "STATE", "AGENTS", "CREATED"}

func rolloutRow(r api.Rollout) []string {
	to := text.Clip(r.Selector.String(), 24)
	if r.Kind == api.KindRehearsePatches { // nobody has typed its selector
		to = "-"
	}
	outcome := r.Outcome()
	results := resultsCell(r)
	if isAnsweredDryRun(&r) {
		outcome = string(api.RolloutDone)
		results = fmt.Sprintf("%d answered of %d", r.Counts[api.StateSucceeded], r.Agents)
	}
	return []string{r.ID, whatCell(r.Kind, r.Artifact, r.Version), to, outcome, results, cli.Ago(r.CreatedAt)}
}

// isAnsweredDryRun reports the usual end of a rehearsal: one machine answers for those like it, and the rest is cancelled.
func isAnsweredDryRun(r *api.Rollout) bool {
	answered := r.Counts[api.StateSucceeded] > 0 && r.Failures() == 0
	return r.Kind == api.KindRehearsePatches && r.State == api.RolloutCancelled && answered
}

// resultsCell counts only the commands that have ended.
func resultsCell(r api.Rollout) string {
	r.Counts = maps.Clone(r.Counts)
	maps.DeleteFunc(r.Counts, func(s api.State, n int) bool { return n == 0 || !s.Terminal() })
	if r.Agents > 0 && len(r.Counts) == 0 {
		return fmt.Sprintf("0 ended of %d", r.Agents)
	}
	return countText(r)
}

// whatCell leaves out the subject of a rehearsal, which is only the hash of a draft.
func whatCell(kind api.Kind, artifact, version string) string {
	if kind == api.KindRehearsePatches {
		return string(kind)
	}
	c := api.Command{Kind: kind, Artifact: artifact, Version: version}
	return c.What()
}
