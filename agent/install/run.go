package install

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/base/durable"
)

const (
	// stepRun is the program of a bundle that can be run without being installed.
	stepRun = "run"
	// dirRun is the directory into which a bundle is unpacked to be run. If a crash leaves it behind, the next run
	// removes it.
	dirRun = "running"
)

// RunScripts runs the program "run" of the bundle of scripts r, without installing the bundle. fill writes the bundle, and fails
// if the bundle does not match the signed hash. begin is called right before the program starts. If begin returns an error, the
// program does not run.
func (e *Engine) RunScripts(ctx context.Context, r versions.Record, fill func(io.Writer) error, begin func() error, out io.Writer) error {
	dir := e.Store.Path(r.Name, dirRun)
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("clear the directory to run in: %w", err)
	}
	if err := durable.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make a directory to run in: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the next run removes it
	job := &Job{Progress: Progress{New: r}, Fill: fill}
	if err := unpack(job, dir); err != nil {
		return err
	}
	program := findStep(dir, stepRun)
	if program == "" {
		return api.Failf(api.ErrorVerify, "the bundle %s %s has no program called run", r.Name, r.Version)
	}
	if err := begin(); err != nil {
		return err
	}
	return runStep(ctx, e.Store, &e.Host, job, program, out)
}

// runStep runs one program of a bundle of scripts, in the directory that contains the program.
func runStep(ctx context.Context, s *versions.Store, host *Host, job *Job, program string, out io.Writer) error {
	state := s.Path(job.New.Name, versions.DirState)
	if err := durable.MkdirAll(state, 0o700); err != nil {
		return err
	}
	labels, err := host.labels()
	if err != nil {
		return err
	}
	name := filepath.Base(program)
	c := process.Script(program)
	step, _, _ := strings.Cut(name, ".")
	c.Env = job.scriptEnv(step, state, labels)
	c.Timeout = job.StepTimeout()
	c.Out = out
	switch err := process.Run(ctx, c); {
	case err == nil:
		return nil
	case c.Argv[0] != program: // the error names only the interpreter, so add the script's name
		return fmt.Errorf("step %s: %w", name, err)
	default:
		return fmt.Errorf("step %w", err)
	}
}
