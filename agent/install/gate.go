package install

import (
	"cmp"
	"context"
	"io"
	"slices"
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
	// StayUp is how long the service of a unit check must run without a restart, once all checks have passed.
	StayUp = 20 * time.Second
)

// verify lets the installer check the machine after an install.
func (e *Engine) verify(ctx context.Context, how Installer, job *Job) error {
	w, watches := how.(ServiceWatcher)
	if !watches {
		if err := e.checkUnitsKeepRunning(context.WithoutCancel(ctx), job); err != nil {
			return e.addUnitLogs(ctx, job, err)
		}
	}
	err := how.Verify(context.WithoutCancel(ctx), job)
	if watches && err != nil {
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
// time limit passes first. The checked services must then stay up. One that the job has not restarted gets further chances
// within the time limit, because after a reboot it may only have lacked its database.
func (e *Engine) runHealthChecks(ctx context.Context, how Installer, job *Job) error {
	if err := e.awaitFirstPoll(ctx, job); err != nil {
		return err
	}
	wanted := checksOf(how, job)
	if len(wanted) == 0 {
		return nil
	}
	round := func(ctx context.Context, out io.Writer) error { return checks.Run(ctx, wanted, out) }
	for deadline := time.Now().Add(job.CheckWithin()); ; {
		if err := retryChecks(ctx, job.CheckWithin(), &job.Out.Tail, round); err != nil {
			return e.addUnitLogs(ctx, job, err)
		}
		ended := e.watchServices(ctx, job, api.CheckedServices(wanted))
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case ended == "":
			return nil
		case slices.Contains(job.unitsToRestart(), unitOf(ended)) || time.Now().After(deadline):
			job.Out.Add(workloads.LastLines(ctx, e.Host.Machine.System, ended))
			return api.Failf(api.ErrorHealth, "unit:%s: the service did not stay up for %s", ended, StayUp)
		}
	}
}

// watchServices watches running services for the time StayUp, and returns the first that stops or starts anew, or "". It
// skips a service that has been running since before the install. One that systemd starts on demand may end without an error.
func (e *Engine) watchServices(ctx context.Context, job *Job, names []string) (ended string) {
	if !job.Spec().RestartChecked {
		return ""
	}
	runs := map[string]string{}
	names = slices.DeleteFunc(names, func(name string) bool {
		runs[name] = e.Host.Machine.Invocation(ctx, name)
		return runs[name] != "" && runs[name] == job.Invocations[name]
	})
	for end := time.Now().Add(StayUp); len(names) > 0 && time.Now().Before(end) && backoff.Sleep(ctx, gateEvery); {
		for _, name := range names {
			run := e.Host.Machine.Invocation(ctx, name)
			sameRun := run == "" || runs[name] == "" || run == runs[name]
			if sameRun && e.isRunning(ctx, unitOf(name)) {
				continue
			}
			now, _ := e.Host.Machine.Services(ctx, unitOf(name)) // after an error, the service counts as ended
			if s := now[unitOf(name)]; !s.OnDemand || s.Failed || s.Restarts > 0 {
				return name
			}
		}
	}
	return ""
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
