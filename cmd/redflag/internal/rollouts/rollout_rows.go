package rollouts

import (
	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

var rolloutColumns = []string{"ROLLOUT", "KIND", "ARTIFACT", "TO", "STATE", "AGENTS", "CREATED"}

func rolloutRow(r api.Rollout) []string {
	to := cli.Clipped(r.Selector.String())
	if r.Kind == api.KindRehearsePatches { // nobody has typed its selector
		to = cli.Counted(r.Agents, "agent")
	}
	return []string{r.ID, string(r.Kind), artifactCell(r.Kind, r.Artifact, r.Version), to, r.Outcome(), countText(r), cli.Ago(r.CreatedAt)}
}

// artifactCell leaves out the subject of a rehearsal, which is only the hash of a draft.
func artifactCell(kind api.Kind, name, version string) string {
	if kind == api.KindRehearsePatches {
		return "-"
	}
	return cli.OrDash(artifactText(name, version))
}
