package execute

import (
	"context"
	"errors"
	"io"
	"os/exec"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/trust"
)

// runModule runs the program "run" from a signed bundle of scripts. Each run verifies the
// bundle again and unpacks it into a new private directory, so that changes on the disk have
// no effect. As with installs, older versions are refused. A run that was interrupted is
// not repeated.
func (e *Executor) runModule(ctx context.Context, t *task) error {
	cmd := t.cmd
	if err := cmd.Kind.CheckSubject(cmd.Artifact, cmd.Version); err != nil {
		return err
	}
	if t.Ran {
		return api.Failf(api.ErrorInstall, "the agent stopped while %s %s was running; it is not run again", cmd.Artifact, cmd.Version)
	}
	newest, err := e.newestSeen(cmd.Artifact)
	if err != nil {
		return err
	}
	if newest != "" {
		order, err := trust.CompareVersions(cmd.Version, newest)
		if err != nil {
			return err
		}
		if order < 0 {
			return api.Failf(api.ErrorDowngrade, "%s %s is older than %s, which this machine has had", cmd.Artifact, cmd.Version, newest)
		}
	}
	target, err := e.verifiedTarget(ctx, t, cmd.Version)
	if err != nil {
		return err
	}
	if target.Custom.Install.Kind() != api.InstallExec {
		return api.Failf(api.ErrorVerify, "%s %s was not signed as a bundle of scripts; publish it with --type exec", cmd.Artifact, cmd.Version)
	}
	record, err := e.ensurePayload(ctx, t, target, nil)
	if err != nil {
		return err
	}
	if err := e.claimMachine(t); err != nil {
		return err
	}
	return e.runOnce(ctx, t, record)
}

// newestSeen returns the newest version of an artifact that was installed or run here.
func (e *Executor) newestSeen(name string) (string, error) {
	ran, err := e.versions.Ran(name)
	if err != nil {
		return "", err
	}
	cur, err := e.versions.Current(name)
	if err != nil || cur == nil {
		return ran, err
	}
	if ran == "" {
		return cur.Version, nil
	}
	order, err := trust.CompareVersions(ran, cur.Version)
	if order > 0 {
		return ran, err
	}
	return cur.Version, err
}

// runOnce runs a module's program, and stores its output for the report. It records the run in the journal first, so that a
// crash never repeats it.
func (e *Executor) runOnce(ctx context.Context, t *task, record versions.Record) error {
	e.setPhase(t, api.PhaseRunning)
	output := &process.Tail{}
	err := e.engine.RunScripts(ctx, record,
		func(w io.Writer) error { return e.fetcher.CopyPayload(w, &record) },
		func() error {
			if err := e.beforeChange(ctx, t, api.PhaseRunning); err != nil {
				return err
			}
			t.Ran = true
			if err := e.journal.Save(t.Entry); err != nil {
				return err
			}
			return e.versions.SetRan(record.Name, record.Version)
		}, output)
	if !t.Ran {
		return err
	}
	t.Log = &api.ExecutionLog{Stdout: output.String(), ExitCode: exitCode(err)}
	t.log.Info("module ran", "output", output.String(), telemetry.KeyError, err)
	return err
}

// exitCode returns the program's exit code, or nil if it has none.
func exitCode(err error) *int {
	if err == nil {
		return new(0)
	}
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		return new(ended.ExitCode())
	}
	return nil
}
