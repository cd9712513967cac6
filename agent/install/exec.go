package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"redflag/internal/base/telemetry"
)

// dirRenewed is the directory for the replacement scripts from Host.Renew, while one of them runs. A soak has its own, because
// the next version may be staged meanwhile.
const (
	dirRenewed       = "renewed"
	dirRenewedInSoak = "renewed-soak"
)

// execInstaller installs a signed bundle of scripts by running them. Each step is a program at the root of the
// archive, and only the step install is required. An interrupted install is rolled back, so the step rollback must
// cope with an install that stopped at any point. See docs/operations/bundles.md.
type execInstaller struct {
	archiveInstaller
	host *Host
}

func (x *execInstaller) neverRepeat() {}

func (x *execInstaller) Stage(ctx context.Context, job *Job) error {
	if err := x.archiveInstaller.Stage(ctx, job); err != nil {
		return err
	}
	if x.stepPath(job, "install") == "" {
		return fmt.Errorf("the bundle has no install step for %s", runtime.GOOS)
	}
	return x.run(ctx, job, "pre") // the step pre may refuse the install, and must not change the machine
}

func (x *execInstaller) Apply(ctx context.Context, job *Job) (Restart, error) {
	if err := x.run(ctx, job, "install"); err != nil {
		return RestartNone, err
	}
	return x.archiveInstaller.Apply(ctx, job)
}

func (x *execInstaller) Verify(ctx context.Context, job *Job) error {
	return x.run(ctx, job, "verify")
}

// CheckInstalled verifies the bundle's files, and then runs its verify script if it has one.
func (x *execInstaller) CheckInstalled(ctx context.Context, job *Job) error {
	if err := x.archiveInstaller.CheckInstalled(ctx, job); err != nil {
		return err
	}
	return x.run(ctx, job, "verify")
}

func (x *execInstaller) Commit(ctx context.Context, job *Job) error {
	return x.run(ctx, job, "commit")
}

func (x *execInstaller) Revert(ctx context.Context, job *Job) error {
	if err := x.checkUndo(ctx, job); err != nil {
		return fmt.Errorf("%w: %w", ErrNoRollback, err)
	}
	if err := x.run(ctx, job, "rollback"); err != nil {
		return err
	}
	return x.archiveInstaller.Revert(ctx, job)
}

// checkUndo refuses a bundle whose author has provided no way back, or none after the commit step.
func (x *execInstaller) checkUndo(_ context.Context, job *Job) error {
	if x.stepPath(job, "rollback") == "" {
		return errors.New("the bundle has no rollback step")
	}
	isCompose := len(job.Spec().Images) > 0 // its commit step keeps what the rollback step needs
	if job.Removes && !isCompose && x.stepPath(job, "commit") != "" {
		return fmt.Errorf("%w, and the bundle's commit step may have deleted what its rollback step needs", errFirstVersion)
	}
	return nil
}

// stepPath returns the path of the bundle's program for a step, or "" if the bundle has none.
func (x *execInstaller) stepPath(job *Job, step string) string {
	return findStep(x.Store.Files(&job.New), step)
}

// ensureIntact makes sure that the bundle's files match the signed payload, before one of them runs as root. If they
// have changed on disk, it unpacks the bundle again.
func (x *execInstaller) ensureIntact(job *Job) error {
	err := x.archiveInstaller.ensureIntact(job)
	if err == nil || job.Fill == nil {
		return err
	}
	job.Log.Warn("bundle of scripts is not as it was signed; it is unpacked again", telemetry.KeyError, err)
	if err := x.Store.Restore(&job.New, func(dir string) error { return unpack(job, dir) }); err != nil {
		return err
	}
	job.intact = true
	return nil
}

// run runs the bundle's script for a step. It returns nil if the bundle has no such script.
func (x *execInstaller) run(ctx context.Context, job *Job, step string) error {
	if err := x.ensureIntact(job); err != nil {
		return fmt.Errorf("cannot run step %s: %w", step, err)
	}
	path := x.stepPath(job, step)
	if path == "" {
		return nil
	}
	if x.host.Renew != nil {
		dir := x.Store.Path(job.New.Name, dirRenewed)
		if job.soaks {
			dir = x.Store.Path(job.New.Name, dirRenewedInSoak)
		}
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("cannot run step %s: %w", step, err)
		}
		defer os.RemoveAll(dir) //nolint:errcheck // the next step removes it
		switch renewed, err := x.host.Renew(ctx, job.New.Name, x.Store.Files(&job.New), dir); {
		case err != nil:
			return fmt.Errorf("cannot run step %s: %w", step, err)
		case renewed:
			path = findStep(dir, step)
		}
	}
	return runStep(ctx, x.Store, x.host, job, path, &job.Out)
}

// scriptEnv returns the environment variables for a bundle's script. docs/operations/bundles.md lists them.
func (j *Job) scriptEnv(step, state string, labels map[string]string) []string {
	env := []string{
		"REDFLAG_STEP=" + step, "REDFLAG_NAME=" + j.New.Name, "REDFLAG_VERSION=" + j.New.Version,
		"REDFLAG_PREVIOUS=" + j.oldVersion(), "REDFLAG_STATE_DIR=" + state,
	}
	name := strings.NewReplacer("-", "_", ".", "_", "+", "_", "/", "_")
	for k, v := range j.Spec().Params {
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
