package holds

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"redflag/agent/process"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/secreturl"
	"redflag/internal/text"
)

const (
	// exitLater is the exit code with which a hook puts the change off: EX_TEMPFAIL.
	exitLater = 75
	// hookTime limits one run of a hook, which may make a backup.
	hookTime = time.Hour
	// fileAfterFailed marks in the data directory that AfterFailed is true.
	fileAfterFailed = "hooks-failed"
)

// Hooks returns the programs in the folder of hooks, sorted by name. It leaves out what editors and package
// managers leave behind.
func (m Machine) Hooks() (programs []string, err error) {
	dir := filepath.Join(m.dataDir, dirHooks)
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		name, extension := f.Name(), filepath.Ext(f.Name())
		leftover := strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") || strings.HasPrefix(extension, ".dpkg-") || strings.HasPrefix(extension, ".rpm")
		if !leftover && !f.IsDir() && (runtime.GOOS != "windows" || slices.Contains(api.WindowsStepExtensions, strings.ToLower(extension))) {
			programs = append(programs, filepath.Join(dir, name))
		}
	}
	return programs, err
}

// Before runs hooks with the argument "before", until one fails or puts the change off. It returns the hold
// of the latter. With insist no hook can put the change off.
func Before(ctx context.Context, hooks []string, cmd *api.Command, insist bool) (*Hold, error) {
	for _, hook := range hooks {
		output, err := run(ctx, hook, "before", env(cmd))
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == exitLater {
			if insist {
				continue
			}
			return &Hold{By: "the hook " + filepath.Base(hook), Reason: output}, nil
		}
		if err != nil {
			return nil, failed("before", output, err)
		}
	}
	return nil, nil //nolint:nilnil // no hold is an answer here
}

// After runs all hooks with the argument "after", the last one first. result says how the change has ended.
func (m Machine) After(ctx context.Context, cmd *api.Command, result string) error {
	hooks, err := m.Hooks()
	errs := []error{err}
	for _, hook := range slices.Backward(hooks) {
		if output, err := run(ctx, hook, "after", append(env(cmd), "REDFLAG_RESULT="+result)); err != nil {
			errs = append(errs, failed("after", output, err))
		}
	}
	mark := filepath.Join(m.dataDir, fileAfterFailed)
	if err := errors.Join(errs...); err != nil {
		return errors.Join(err, durable.WriteFile(mark, nil, 0o644))
	}
	if result != string(api.StateSucceeded) { // a hook may skip its failing step for other results
		return nil
	}
	if err := os.Remove(mark); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// AfterFailed reports whether a hook has failed in After, and no change has succeeded since.
func (m Machine) AfterFailed() bool {
	_, err := os.Stat(filepath.Join(m.dataDir, fileAfterFailed))
	return !errors.Is(err, fs.ErrNotExist)
}

func env(cmd *api.Command) []string {
	return []string{"REDFLAG_KIND=" + string(cmd.Kind), "REDFLAG_NAME=" + cmd.Artifact, "REDFLAG_VERSION=" + cmd.Version}
}

// run runs a hook, and returns the end of its output in one line.
func run(ctx context.Context, hook, when string, env []string) (string, error) {
	out, c := &process.Tail{Keep: maxReason}, process.Script(hook)
	c.Argv, c.Env, c.Timeout, c.Out = append(c.Argv, when), env, hookTime, out
	err := process.Run(ctx, c)
	return strings.TrimSpace(text.OneLine(secreturl.Redact(out.String()))), err
}

func failed(when, output string, err error) error {
	if output != "" {
		return fmt.Errorf("a hook failed %s the change: %w: %s", when, err, output)
	}
	return fmt.Errorf("a hook failed %s the change: %w", when, err)
}
