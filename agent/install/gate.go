package install

import (
	"context"
	"io"
	"time"

	"redflag/agent/install/checks"
	"redflag/agent/process"
	"redflag/api"
	"redflag/internal/backoff"
)

const (
	// gateWithin is how long checks may take to pass, unless the payload says
	// otherwise.
	gateWithin = time.Minute
	// gateEvery is the pause between two rounds.
	gateEvery = time.Second
)

// check is the health gate: it returns nil once all checks pass in one round.
func (e *Engine) check(ctx context.Context, job *Job) error {
	if err := e.reachesNode(ctx, job); err != nil {
		return err
	}
	wanted := job.how().Checks
	if len(wanted) == 0 {
		return nil
	}
	within := time.Duration(job.how().CheckWithin)
	if within == 0 {
		within = gateWithin
	}
	gate, stop := context.WithTimeout(ctx, within)
	defer stop()
	pause := min(gateEvery, within/4)
	var err error
	for {
		began, out := time.Now(), process.Tail{Keep: job.out.Keep}
		round := checks.Run(gate, wanted, &out)
		// A round of checks that had barely started when the gate ended is less useful than the previous round.
		// A round that ran longer is kept, because it names the check that hangs.
		cutShort := round != nil && gate.Err() != nil && time.Since(began) < pause
		if err == nil || !cutShort {
			err = round
			job.out.Reset()
			_, _ = io.WriteString(&job.out.Tail, out.String()) // keep it out of the report of a successful install
		}
		if err == nil {
			return nil
		}
		if !backoff.Sleep(gate, pause) {
			return api.Failf(api.ErrorHealth, "the health checks did not pass within %s: %w", within, err)
		}
	}
}

// reachesNode waits for the first poll from a new system image. A device that confirmed an image
// without a working network could never be updated again.
func (e *Engine) reachesNode(ctx context.Context, job *Job) error {
	if !job.how().Kind().UsesSlots() {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, job.timeout())
	defer stop()
	if e.Host.Polled(ctx) != nil {
		return api.Failf(api.ErrorHealth, "the new system has not reached a node within %s", job.timeout())
	}
	return nil
}
