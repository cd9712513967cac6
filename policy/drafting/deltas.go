package drafting

import (
	"context"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// forecastPause is the time between two looks at the deltas that nodes are making.
const forecastPause = 500 * time.Millisecond

// Forecast makes the nodes prepare deltas for a draft, and returns how far they are when all are made, or after wait.
// The figures are claims of the nodes, and decide nothing.
func (a *Approval) Forecast(ctx context.Context, draft *Draft, wait time.Duration) ([]api.DeltaForecast, error) {
	for until, pause := time.Now().Add(wait), forecastPause; ; pause = min(2*pause, 16*forecastPause) {
		var all []api.DeltaForecast
		err := a.Client.Do(ctx, http.MethodPost, "/v1/deltas/forecast", &draft.Set, &all)
		if api.CodeOf(err) == api.CodeDenied {
			return nil, nil // the figures are closed to a scope
		}
		if err != nil {
			return nil, err
		}
		var sum api.DeltaForecast
		for _, f := range all {
			sum.Add(f)
		}
		if sum.Pending == 0 || time.Now().After(until) {
			return all, nil
		}
		a.Progress("making deltas", int64(sum.Deltas), int64(sum.Deltas+sum.Pending))
		backoff.Sleep(ctx, pause)
	}
}
