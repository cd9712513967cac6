package rollouts

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

// stickLoad is what some machines lack for one rollout.
type stickLoad struct {
	rollout api.Rollout
	files   api.Files
}

// loadsFor returns what the machines that to selects lack for the named rollout, or else for each unfinished one.
func loadsFor(ctx context.Context, cmd *cobra.Command, client *api.Client, name string, to []string) (loads []stickLoad, err error) {
	rollouts := make([]api.Rollout, 1)
	if name != "" {
		id := latestRolloutOf(cmd, client, name)
		err = client.Do(ctx, http.MethodGet, "/v1/rollouts/"+url.PathEscape(id), nil, &rollouts[0])
	} else {
		rollouts, err = api.List[api.Rollout](ctx, client, "/v1/rollouts", url.Values{}, 0)
		rollouts = slices.DeleteFunc(rollouts, func(r api.Rollout) bool { return r.IsOver() })
	}
	if err != nil {
		return nil, err
	}
	for _, r := range slices.Backward(rollouts) {
		l := stickLoad{rollout: r}
		err := client.Do(ctx, http.MethodGet, "/v1/rollouts/"+url.PathEscape(r.ID)+"/files?"+url.Values{"select": to}.Encode(), nil, &l.files)
		if name == "" && api.CodeOf(err) == api.CodeInvalid { // it has no files, or is for other machines
			continue
		}
		if err != nil {
			return nil, err
		}
		loads = append(loads, l)
	}
	return loads, nil
}

// warnOfUnsent names the machines that lack the command of a rollout, without which the stick does nothing.
func warnOfUnsent(ctx context.Context, cmd *cobra.Command, client *api.Client, l *stickLoad, to []string) {
	// The stick is written, so an error costs only the warning.
	agents, _ := api.List[api.Agent](ctx, client, "/v1/agents", url.Values{"select": to}, 0)
	pending, _ := api.List[api.Command](ctx, client, "/v1/commands", url.Values{"rollout": {l.rollout.ID}, "state": {string(api.StatePending)}}, 0)
	isPending := map[string]bool{}
	for _, c := range pending {
		isPending[c.AgentID] = true
	}
	var unsent []string
	for _, a := range agents {
		if isPending[a.ID] {
			unsent = append(unsent, a.ID)
		}
	}
	if len(unsent) > 0 {
		const most = 5
		cli.PrintWarning(cmd, fmt.Sprintf("the command to install %s %s has not reached %s yet. You can still use the stick, but a machine installs the files only after it has received that command over the network",
			l.rollout.Artifact, l.rollout.Version, text.Some(unsent[:min(len(unsent), most)], len(unsent), most)))
	}
}
