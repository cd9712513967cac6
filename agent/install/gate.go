package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/workloads"
	"redflag/agent/install/checks"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// gateWithin is the default time within which the health checks must pass.
	gateWithin = time.Minute
	// gateEvery is the pause between two rounds of health checks.
	gateEvery = time.Second
)

// verify lets the installer check the machine after an install. A patch set that has stopped services is not always rolled back
// for that alone. In that case verify also runs the health checks, because failed health checks do cause a rollback.
func (e *Engine) verify(ctx context.Context, how installer, job *Job) error {
	if err := e.checkUnitsKeepRunning(context.WithoutCancel(ctx), job); err != nil {
		return e.addUnitLogs(ctx, job, err)
	}
	err := how.verify(context.WithoutCancel(ctx), job)
	down, ok := errors.AsType[servicesError](err)
	if !ok {
		return err
	}
	defer job.out.add(workloads.LastLines(ctx, e.Host.Machine.System, down...)) // deferred, because the health checks overwrite the output
	if job.Victims != nil {
		return err
	}
	if slices.ContainsFunc(job.spec().Checks, down.affectsCheck) { // fail now, because a service that keeps crashing could pass a single round of checks
		return api.Failf(api.ErrorHealth, "%w", err)
	}
	unhealthy := e.runHealthChecks(ctx, job)
	if ctx.Err() != nil {
		return transaction.ErrDetached // the agent is stopping, and repeats this stage at its next start
	}
	if unhealthy != nil {
		return fmt.Errorf("%w; %w", err, unhealthy)
	}
	return err
}

// runHealthChecks repeats the job's health checks until all of them pass in one round, and returns an error if the
// time limit passes first.
func (e *Engine) runHealthChecks(ctx context.Context, job *Job) error {
	if err := e.awaitFirstPoll(ctx, job); err != nil {
		return err
	}
	wanted := e.checksOf(job)
	if len(wanted) == 0 {
		return nil
	}
	err := retryChecks(ctx, job.checkWithin(), &job.out.Tail, func(ctx context.Context, out io.Writer) error { return checks.Run(ctx, wanted, out) })
	return e.addUnitLogs(ctx, job, err)
}

// addUnitLogs adds the last log lines of the restarted services to the job's output if err is not nil. It returns
// err unchanged.
func (e *Engine) addUnitLogs(ctx context.Context, job *Job, err error) error {
	if err != nil {
		job.out.add(workloads.LastLines(ctx, e.Host.Machine.System, job.unitsToRestart()...))
	}
	return err
}

func (j *Job) checkWithin() time.Duration {
	return cmp.Or(time.Duration(j.spec().CheckWithin), gateWithin)
}

// retryChecks calls run repeatedly until run succeeds, for at most the duration within. out receives the output of the attempt
// whose result is returned.
func retryChecks(ctx context.Context, within time.Duration, out *process.Tail, run func(context.Context, io.Writer) error) (err error) {
	ctx, stop := context.WithTimeout(ctx, within)
	defer stop()
	pause := min(gateEvery, within/4)
	var took time.Duration // duration of the attempt whose result is kept in err
	for {
		began := time.Now()
		output := process.Tail{Keep: out.Keep}
		round := run(ctx, &output)
		// If the time limit has interrupted this attempt, keep the previous result, which is more informative. The exception is
		// an attempt that ran clearly longer than the previous one, because its error names a check that hangs.
		cutShort := round != nil && ctx.Err() != nil && time.Since(began) < took+pause
		if err == nil || !cutShort {
			err = round
			took = time.Since(began)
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

// awaitFirstPoll waits until the agent has polled a node after the device has booted a new system image. The image must not be
// kept without that poll: a device without a working network could never be updated again.
func (e *Engine) awaitFirstPoll(ctx context.Context, job *Job) error {
	if !job.spec().Kind().UsesSlots() {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, job.timeout())
	defer stop()
	if e.Host.Polled(ctx) != nil {
		return api.Failf(api.ErrorHealth, "the new system has not reached a node within %s", job.timeout())
	}
	return nil
}
