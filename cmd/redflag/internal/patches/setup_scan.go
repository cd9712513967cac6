package patches

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/backoff"
	"redflag/policy"
)

// rescanTime is how long setup waits for machines to fetch their package lists.
const rescanTime = 5 * time.Minute

// rescan lets the machines scan if some could not before their sources were allowed. A failure is only a warning,
// because the first run scans too.
func (s *setup) rescan(ctx context.Context) error {
	complete, err := s.scansAreComplete(ctx)
	if err != nil || complete {
		return err
	}
	s.sayf("The machines now fetch their package lists and scan. This takes up to five minutes.")
	limited, cancel := context.WithTimeout(ctx, rescanTime)
	defer cancel()
	err = s.scan(limited)
	if err == nil {
		s.awaitScanEvents(limited)
	} else if ctx.Err() == nil {
		if limited.Err() != nil {
			err = errors.New("some machines need longer to finish")
		}
		cli.Warn(s.cmd, "the scan is not complete: "+err.Error(), "you can go on, because the timer's first run scans again; after that run, check redflag status")
	}
	return ctx.Err()
}

func (s *setup) scansAreComplete(ctx context.Context) (bool, error) {
	var counts api.PatchList
	err := s.get(ctx, "/v1/patches?limit=1", &counts)
	return counts.Scanned-counts.Blind >= counts.Agents, err
}

func (s *setup) scan(ctx context.Context) error {
	id := "scan-setup-" + strings.ToLower(rand.Text()[:8])
	scan, err := s.client.CreateRollout(ctx, policy.ScanRequest(id, api.Selector{All: true}))
	for err == nil && !scan.State.Ended() {
		if scan.OnlyOffline() {
			return s.client.Do(ctx, http.MethodPost, "/v1/rollouts/"+id+"/cancel", nil, nil)
		}
		backoff.Sleep(ctx, time.Second)
		scan = api.Rollout{}
		err = s.get(ctx, "/v1/rollouts/"+id, &scan)
	}
	return err
}

// awaitScanEvents waits for the end of the events that the scans have outdated, so that the new notifier does not mail them.
func (s *setup) awaitScanEvents(ctx context.Context) {
	complete, err := s.scansAreComplete(ctx)
	if err != nil || !complete {
		return
	}
	isOutdated := func(e api.FleetEvent) bool { return e.Kind == api.EventSecurityUnknown }
	for backoff.Sleep(ctx, time.Second) {
		var events api.EventList
		err := s.get(ctx, "/v1/events?state="+string(api.EventUnresolved), &events)
		if err != nil || !slices.ContainsFunc(events.Items, isOutdated) {
			return
		}
	}
}
