package policy

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// scanTime is how long a run waits for scans, and scanLife how long machines may take to begin one.
	scanTime = 30 * time.Minute
	scanLife = time.Hour
)

// ScanRequest returns the rollout with which machines scan once, soon or not at all. Agents repeat a failed scan by themselves.
func ScanRequest(id string, machines api.Selector) api.CreateRolloutRequest {
	plan := api.Plan{Expiry: api.Duration(scanLife), Retries: api.RetryPolicy{"none": {Tries: 1}}}
	return api.CreateRolloutRequest{ID: id, Kind: api.KindScan, Selector: machines, Plan: plan}
}

// scan has machines scan once for each ID, and waits for those that are online. fresh is false if an earlier run has begun the scan.
func (r *run) scan(ctx context.Context, id string, machines api.Selector) (fresh bool, err error) {
	scan, err := get[api.Rollout](ctx, r.Client, "/v1/rollouts/"+id)
	fresh = api.CodeOf(err) == api.CodeNotFound
	if fresh {
		scan, err = r.Client.CreateRollout(ctx, ScanRequest(id, machines))
	}
	if err != nil {
		return false, err
	}
	late, err := awaitScan(ctx, r.Client, scan, scanTime)
	if late > 0 {
		r.warn(fmt.Sprintf("%d machines have not scanned yet, so their previous scans are used", late), "redflag rollout show "+id)
	}
	return fresh, err
}

// awaitScan waits for the machines of a scan that are online. If its patience ends first, it returns how many have not finished.
func awaitScan(ctx context.Context, client *api.Client, scan api.Rollout, patience time.Duration) (late int, err error) {
	id, began := scan.ID, time.Now()
	for pause := (backoff.Backoff{Base: time.Second, Limit: patience / 120}); err == nil && !scan.State.Ended(); {
		if scan.OnlyOffline() { // or their commands would be listed as failures on each date
			_ = client.Do(ctx, http.MethodPost, "/v1/rollouts/"+id+"/cancel", nil, nil) // it also ends by itself
			return 0, nil
		}
		if time.Since(began) > patience {
			return scan.Unfinished(), nil
		}
		if !backoff.Sleep(ctx, pause.Next()) {
			return 0, ctx.Err()
		}
		scan, err = get[api.Rollout](ctx, client, "/v1/rollouts/"+id)
	}
	return 0, err
}
