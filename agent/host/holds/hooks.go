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

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
)

const (
	// exitLater is the exit code with which a hook puts the change off: EX_TEMPFAIL.
	exitLater = 75
	// ResultLater is the result of a change that was put off.
	ResultLater = "later"
	// hookTime limits one run of a hook, which may make a backup.
	hookTime = time.Hour
	// fileAfterFailed marks in the data directory that AfterFailed is true.
	fileAfterFailed = "hooks-failed"
)

// Hooks returns the programs in the folder of hooks, sorted by name. It leaves out what editors and package
// managers leave behind, and notes.
func (m Machine) Hooks() (programs []string, err error) {
	dir := HooksDir(m.dataDir)
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		name, extension := f.Name(), filepath.Ext(f.Name())
		leftover := strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") || strings.HasPrefix(extension, ".dpkg-") || strings.HasPrefix(extension, ".rpm")
		if !leftover && !f.IsDir() && !isNote(filepath.Join(dir, name)) && (runtime.GOOS != "windows" || slices.Contains(api.WindowsStepExtensions, strings.ToLower(extension))) {
			programs = append(programs, filepath.Join(dir, name))
		}
	}
	return programs, err
}

// isNote reports whether a file is named like a text for people, and is no script.
func isNote(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	return (strings.HasPrefix(name, "readme") || strings.HasSuffix(name, ".md") || strings.HasSuffix(name, ".txt")) && !process.IsScript(path)
}

func putsOff(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == exitLater
}

// Before runs hooks with the argument "before", until one fails or puts the change off. It returns the hold
// of the latter. With insist no hook can put the change off.
func Before(ctx context.Context, hooks []string, cmd *api.Command, insist bool) (*Hold, error) {
	for _, hook := range hooks {
		output, err := run(ctx, hook, "before", env(cmd))
		if putsOff(err) {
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
		output, err := run(ctx, hook, "after", append(env(cmd), "REDFLAG_RESULT="+result))
		if err != nil && (result != ResultLater || !putsOff(err)) { // a hook that ignores its argument says "later" again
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

// env describes a command to a hook. A node has chosen these texts, and hooks run as root, so each is a valid ID or empty.
func env(cmd *api.Command) []string {
	safe := func(text string) string {
		if !api.ValidID(text) {
			return ""
		}
		return text
	}
	return []string{"REDFLAG_KIND=" + safe(string(cmd.Kind)), "REDFLAG_NAME=" + safe(cmd.Artifact), "REDFLAG_VERSION=" + safe(cmd.Version)}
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

// HooksDir returns the directory in which an admin puts the hooks.
func HooksDir(dataDir string) string { return filepath.Join(dataDir, dirHooks) }
