package swarm

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// The machines of a site divide a download in any shares, so none of them sees the rate of the link. Each asks its
// neighbours what they have received, over the local network, and reports the rate of the sum with its polls.

const (
	// pathInflow is the route at which a machine gives neighbours its history.
	pathInflow = "/v1/inflow"
	// The rate is measured when downloads have paused for rateQuiet, or have lasted for rateInterval.
	rateQuiet    = 3 * time.Second
	rateInterval = time.Minute
	// askedAtOnce is the number of neighbours that are asked at a time.
	askedAtOnce = 4
)

// RunRate measures the rate of the site's link after downloads, until ctx ends.
func (s *Swarm) RunRate(ctx context.Context) error {
	own := &s.cfg.Limits.inflow
	var measured, seen int64 // the progress at the last measurement, and at the last round
	var waited time.Duration
	for round := range backoff.Rounds(ctx, rateQuiet, &own.grew) {
		before := seen
		seen = own.progress()
		switch {
		case seen-measured < leastStretch:
		case seen != before && waited < rateInterval:
			waited += rateQuiet
			round.Again()
		default:
			measured = seen
			waited = 0
			s.measureRate(ctx)
		}
	}
	return nil
}

// measureRate gives the meter the rate of the link, if the last downloads show it.
func (s *Swarm) measureRate(ctx context.Context) {
	client := s.NeighbourClient()
	defer client.CloseIdleConnections()
	began := time.Now()
	sum := s.cfg.Limits.inflow.history(began)
	unreachable := s.unreachable.list()
	var least api.Rate
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(askedAtOnce)
	for _, p := range s.site.with(s.inLAN(false)) {
		asking.Go(func() error {
			h, err := historyOf(ctx, api.MemberClient(client, "https://"+addrInSite(p)), began)
			mu.Lock()
			defer mu.Unlock()
			sum.add(&h)
			if err != nil && !slices.Contains(unreachable, p.ID) { // it may have had a share, and be restarting
				least = api.Rate(s.cfg.Meter.Read().Rate)
			}
			return nil
		})
	}
	_ = asking.Wait() // no goroutine returns an error
	if rate := sum.rate(s.RoundTrip()); rate > least {
		s.cfg.Meter.SetRate(rate)
	}
}

// historyOf returns the history that a neighbour had at a time.
func historyOf(ctx context.Context, neighbour *api.Client, at time.Time) (then history, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var now history
	if err := neighbour.Do(ctx, http.MethodGet, pathInflow, nil, &now); err != nil {
		return then, err
	}
	copy(then[:], now[min(int(time.Since(at)/time.Second), len(now)):])
	return then, nil
}
