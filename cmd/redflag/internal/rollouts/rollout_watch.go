package rollouts

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// forecastInterval is the time between two forecasts. Their node asks all others.
const forecastInterval = 10 * time.Second

// getForecast returns when the agents of a rollout will have its payload; empty if that
// is not known.
func getForecast(ctx context.Context, client *api.Client, id string) string {
	var s api.Swarm
	if err := client.Do(ctx, http.MethodGet, "/v1/rollouts/"+url.PathEscape(id)+"/swarm", nil, &s); err != nil || s.Forecast == nil {
		return ""
	}
	return s.Forecast.Summary
}

// watchRollout shows progress, and then the rollout.
func watchRollout(cmd *cobra.Command, client *api.Client, id string) error {
	defer func() {
		if cmd.Context().Err() != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "\nstopped watching; the rollout goes on\n  next: redflag rollout show %s --watch to watch again, or redflag rollout abort %[1]s to end the rollout\n", id)
		}
	}()
	r, err := Await(cmd, client, id)
	if err != nil {
		return err
	}
	return cmp.Or(Print(cmd, r), ExitCodeOf(r))
}

// ExitCodeOf returns the exit code 1 if any agent has failed, or the rollout was aborted or has halted.
func ExitCodeOf(r api.Rollout) error {
	if r.Failures() > 0 || r.State == api.RolloutCancelled || r.State == api.RolloutHalted {
		return cli.ExitWith(cli.ExitFailed)
	}
	return nil
}

// Await shows progress until the rollout has finished or halted, is paused without a command left, or has only offline
// or lost agents left.
func Await(cmd *cobra.Command, client *api.Client, id string) (api.Rollout, error) {
	screen := NewRegionScreen(cmd.ErrOrStderr())
	answered := true
	var forecastAt, drawnAt time.Time
	began := time.Now()
	seesAll := sync.OnceValue(func() bool { return cli.SeesAll(cmd.Context(), client) }) // a forecast is about the whole swarm
	for {
		asked := time.Now()
		r, err := getRollout(cmd.Context(), client, id)
		pause := watchPause(time.Since(began), time.Since(asked), err)
		if err != nil && api.CodeOf(err) != api.CodeUnavailable {
			return r, err
		}
		if err != nil && answered {
			fmt.Fprintf(cmd.ErrOrStderr(), "%v; retrying\n", err)
		}
		answered = err == nil
		if err == nil {
			if r.State.Ended() {
				screen.forecast = ""
			} else if r.Kind == api.KindInstall && time.Since(forecastAt) >= forecastInterval && seesAll() {
				forecastAt = time.Now()
				screen.forecast = getForecast(cmd.Context(), client, id)
			}
			over := r.State.Ended() || r.State == api.RolloutHalted || r.OnlyOffline() || r.Unfinished()+r.Soaking == 0 && r.State == api.RolloutPaused
			if over || time.Since(drawnAt) >= time.Second {
				drawnAt = time.Now()
				screen.Draw(r)
			}
			if over {
				return r, nil
			}
		}
		select {
		case <-cmd.Context().Done():
			return r, cmd.Context().Err()
		case <-time.After(pause):
		}
	}
}

// watchPause returns how long to wait before asking for a rollout again. watched is the time so far, and took that of the last
// answer. In the first minute, a node that answers quickly is asked up to five times a second, so that the command ends soon
// after a short rollout.
func watchPause(watched, took time.Duration, err error) time.Duration {
	if err != nil || watched > time.Minute {
		return time.Second
	}
	return min(max(50*took, 200*time.Millisecond), time.Second)
}
