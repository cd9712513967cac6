package rollouts

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/waits"
)

// PrintWaveTimes says when the waves of a rollout could begin. Its set need not be signed yet: the forecast is that of a
// reboot, which has the same windows. It only informs, so an error is a warning.
func PrintWaveTimes(cmd *cobra.Command, client *api.Client, req *api.CreateRolloutRequest) {
	query := selection(req.Selector)
	query.Set("kind", string(api.KindReboot))
	plan, err := json.Marshal(req.Plan)
	query.Set("plan", string(plan))
	var estimate *api.Price
	if err == nil {
		estimate, err = GetEstimate(cmd.Context(), client, query)
	}
	if err != nil {
		cli.PrintWarning(cmd, "it is not known when the waves can begin: "+err.Error())
	} else {
		printForecast(cmd.ErrOrStderr(), estimate)
	}
}

// PrintUpcomingOf says when the machines of some rollouts will change, and what they wait for. An error is a warning.
func PrintUpcomingOf(cmd *cobra.Command, client *api.Client, ids []string) {
	var u api.Upcoming
	err := client.Do(cmd.Context(), http.MethodGet, "/v1/upcoming?"+url.Values{"within": {waits.Horizon.String()}}.Encode(), nil, &u)
	foreign := func(c api.UpcomingChange) bool { return !slices.Contains(ids, c.Rollout) }
	u.Changes = slices.DeleteFunc(u.Changes, foreign)
	u.Stopped = slices.DeleteFunc(u.Stopped, foreign)
	u.Later = 0
	if err == nil && len(u.Changes) > 0 {
		err = printUpcoming(cmd.ErrOrStderr(), &u)
	}
	if err != nil {
		cli.PrintWarning(cmd, "it is not known when the machines will change: "+err.Error())
	}
}
