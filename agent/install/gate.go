package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"redflag/agent/install/checks"
	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/agent/workloads"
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

// verify has the installer look at the machine. If it finds stopped services, and does not undo the set for
// that, the health checks still run, because their failure would.
func (e *Engine) verify(ctx context.Context, how installer, job *Job) error {
	if err := e.unitsKeepRunning(context.WithoutCancel(ctx), job); err != nil {
		return e.quoteUnits(ctx, job, err)
	}
	err := how.verify(context.WithoutCancel(ctx), job)
	down, ok := errors.AsType[servicesError](err)
	if !ok {
		return err
	}
	defer job.out.add(workloads.LastLines(ctx, e.Host.Machine.System, down...)) // after the checks, which replace the output
	if job.Victims != nil {
		return err
	}
	if slices.ContainsFunc(job.how().Checks, down.fails) { // a service that keeps crashing could pass one round
		return api.Failf(api.ErrorHealth, "%w", err)
	}
	unhealthy := e.check(ctx, job)
	if ctx.Err() != nil {
		return transaction.ErrDetached // the agent's next start looks again
	}
	if unhealthy != nil {
		return fmt.Errorf("%w; %w", err, unhealthy)
	}
	return err
}

// check is the health gate: it returns nil once all checks pass in one round.
func (e *Engine) check(ctx context.Context, job *Job) error {
	if err := e.reachesNode(ctx, job); err != nil {
		return err
	}
	wanted := e.checksOf(job)
	if len(wanted) == 0 {
		return nil
	}
	err := gate(ctx, job.checkWithin(), &job.out.Tail, func(ctx context.Context, out io.Writer) error { return checks.Run(ctx, wanted, out) })
	return e.quoteUnits(ctx, job, err)
}

// quoteUnits returns err. Unless that is nil, it adds the last lines of the restarted services to the job's output.
func (e *Engine) quoteUnits(ctx context.Context, job *Job, err error) error {
	if err != nil {
		job.out.add(workloads.LastLines(ctx, e.Host.Machine.System, job.units()...))
	}
	return err
}

func (j *Job) checkWithin() time.Duration {
	return cmp.Or(time.Duration(j.how().CheckWithin), gateWithin)
}

// gate repeats a round of checks until it passes or the time is over. out gets the output of the
// round that is reported.
func gate(ctx context.Context, within time.Duration, out *process.Tail, run func(context.Context, io.Writer) error) (err error) {
	ctx, stop := context.WithTimeout(ctx, within)
	defer stop()
	pause := min(gateEvery, within/4)
	var took time.Duration // how long the reported round ran
	for {
		began, output := time.Now(), process.Tail{Keep: out.Keep}
		round := run(ctx, &output)
		// A round that the end of the gate has cut short says less than the previous round. It is only
		// reported if it ran clearly longer, because it then names a check that hangs.
		cutShort := round != nil && ctx.Err() != nil && time.Since(began) < took+pause
		if err == nil || !cutShort {
			err, took = round, time.Since(began)
			out.Reset()
			_, _ = io.WriteString(out, output.String())
		}
		if err == nil {
			return nil
		}
		if !backoff.Sleep(ctx, pause) {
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
