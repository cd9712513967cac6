package install

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"redflag/internal/telemetry"
)

// dirRenewed holds the bundle from Host.Renew while a step of that bundle runs.
const dirRenewed = "renewed"

// execInstaller runs the scripts of a signed bundle. A step is a program at the
// root of the archive; only install must exist. An interrupted install is
// reverted, so rollback must cope with an install that stopped anywhere.
// docs/operations/bundles.md has the whole contract.
type execInstaller struct {
	archiveInstaller
	host *Host
}

func (x *execInstaller) repeatable() bool { return false }

func (x *execInstaller) stage(ctx context.Context, job *Job) error {
	if err := x.archiveInstaller.stage(ctx, job); err != nil {
		return err
	}
	if x.path(job, "install") == "" {
		return fmt.Errorf("the bundle has no install step for %s", runtime.GOOS)
	}
	return x.run(ctx, job, "pre") // it may refuse the install, and changes nothing
}

func (x *execInstaller) apply(ctx context.Context, job *Job) (Restart, error) {
	if err := x.run(ctx, job, "install"); err != nil {
		return RestartNone, err
	}
	return x.archiveInstaller.apply(ctx, job)
}

func (x *execInstaller) verify(ctx context.Context, job *Job) error {
	return x.run(ctx, job, "verify")
}

// holds has the bundle itself say whether it is installed, where it has a verify step.
func (x *execInstaller) holds(ctx context.Context, job *Job) error {
	if err := x.archiveInstaller.holds(ctx, job); err != nil {
		return err
	}
	return x.run(ctx, job, "verify")
}

func (x *execInstaller) commit(ctx context.Context, job *Job) error {
	return x.run(ctx, job, "commit")
}

func (x *execInstaller) revert(ctx context.Context, job *Job) error {
	if x.path(job, "rollback") == "" {
		return fmt.Errorf("%w: the bundle has no rollback step", errNoRollback)
	}
	if err := x.run(ctx, job, "rollback"); err != nil {
		return err
	}
	return x.archiveInstaller.revert(ctx, job)
}

// path returns the program of a step, or "".
func (x *execInstaller) path(job *Job, step string) string {
	return findStep(x.store.Files(&job.New), step)
}

// ready has the bundle as it was signed before a step of it runs as root. After a restart
// of the agent a bundle that has changed is unpacked again from its payload.
func (x *execInstaller) ready(job *Job) error {
	err := x.archiveInstaller.ready(job)
	if err == nil || job.Fill == nil {
		return err
	}
	job.Log.Warn("bundle of scripts is not as it was signed; it is unpacked again", telemetry.KeyError, err)
	if err := x.store.Restore(&job.New, func(dir string) error { return unpack(job, dir) }); err != nil {
		return err
	}
	job.intact = true
	return nil
}

// run runs a step. One that the bundle does not have succeeds.
func (x *execInstaller) run(ctx context.Context, job *Job, step string) error {
	if err := x.ready(job); err != nil {
		return fmt.Errorf("cannot run step %s: %w", step, err)
	}
	path := x.path(job, step)
	if path == "" {
		return nil
	}
	if x.host.Renew != nil {
		dir := x.store.Path(job.New.Name, dirRenewed)
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("cannot run step %s: %w", step, err)
		}
		defer os.RemoveAll(dir) //nolint:errcheck // the next step removes it
		switch renewed, err := x.host.Renew(ctx, job.New.Name, x.store.Files(&job.New), dir); {
		case err != nil:
			return fmt.Errorf("cannot run step %s: %w", step, err)
		case renewed:
			path = findStep(dir, step)
		}
	}
	return runStep(ctx, x.store, x.host, job, path, &job.out)
}

// env returns the variables of a step. docs/operations/bundles.md lists them.
func (j *Job) env(step, state string, labels map[string]string) []string {
	env := []string{
		"REDFLAG_STEP=" + step, "REDFLAG_NAME=" + j.New.Name, "REDFLAG_VERSION=" + j.New.Version,
		"REDFLAG_PREVIOUS=" + j.oldVersion(), "REDFLAG_STATE_DIR=" + state,
	}
	name := strings.NewReplacer("-", "_", ".", "_", "+", "_", "/", "_")
	for k, v := range j.how().Params {
		env = append(env, "REDFLAG_PARAM_"+name.Replace(k)+"="+v)
	}
	for k, v := range labels {
		env = append(env, "REDFLAG_LABEL_"+name.Replace(k)+"="+v)
	}
	slices.Sort(env)
	return env
}

func (j *Job) oldVersion() string {
	if j.Old == nil {
		return ""
	}
	return j.Old.Version
}
