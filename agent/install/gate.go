package install

import (
	"cmp"
	"context"
	"io"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/workloads"
	"redflag/agent/install/checks"
	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// DefaultCheckWithin is the default time within which the health checks must pass.
	DefaultCheckWithin = time.Minute
	// gateEvery is the pause between two rounds of health checks.
	gateEvery = time.Second
)

// verify lets the installer check the machine after an install.
func (e *Engine) verify(ctx context.Context, how Installer, job *Job) error {
	if err := e.checkUnitsKeepRunning(context.WithoutCancel(ctx), job); err != nil {
		return e.addUnitLogs(ctx, job, err)
	}
	err := how.Verify(context.WithoutCancel(ctx), job)
	if w, ok := how.(ServiceWatcher); ok && err != nil {
		return w.JudgeFailure(ctx, job, err, func() error { return e.runHealthChecks(ctx, how, job) })
	}
	return err
}

// checksOf returns the health checks that a job must pass.
func checksOf(how Installer, job *Job) []api.HealthCheck {
	if w, ok := how.(ServiceWatcher); ok {
		return w.HealthChecks(job)
	}
	return job.Spec().Checks
}

// runHealthChecks repeats the job's health checks until all of them pass in one round, and returns an error if the
// time limit passes first.
func (e *Engine) runHealthChecks(ctx context.Context, how Installer, job *Job) error {
	if err := e.awaitFirstPoll(ctx, job); err != nil {
		return err
	}
	wanted := checksOf(how, job)
	if len(wanted) == 0 {
		return nil
	}
	err := retryChecks(ctx, job.CheckWithin(), &job.Out.Tail, func(ctx context.Context, out io.Writer) error { return checks.Run(ctx, wanted, out) })
	return e.addUnitLogs(ctx, job, err)
}

// addUnitLogs adds the last log lines of the restarted services to the job's output if err is not nil. It returns
// err unchanged.
func (e *Engine) addUnitLogs(ctx context.Context, job *Job, err error) error {
	if err != nil {
		job.Out.Add(workloads.LastLines(ctx, e.Host.Machine.System, job.unitsToRestart()...))
	}
	return err
}

// CheckWithin returns the time within which the health checks must pass.
func (j *Job) CheckWithin() time.Duration {
	return cmp.Or(time.Duration(j.Spec().CheckWithin), DefaultCheckWithin)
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
	if !job.Spec().Kind().UsesSlots() {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, job.StepTimeout())
	defer stop()
	if e.Host.Polled(ctx) != nil {
		return api.Failf(api.ErrorHealth, "the new system has not reached a node within %s", job.StepTimeout())
	}
	return nil
}
