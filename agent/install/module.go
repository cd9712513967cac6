package install

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/api"
)

// moduleInstaller installs a payload by calling an update module, a program on the machine. It speaks version 3 of
// Mender's module protocol: MODULE STATE DIR, where DIR is the tree that module_tree.go creates. Existing modules
// run unmodified.
type moduleInstaller struct {
	FileInstaller
	host *Host
}

func (m *moduleInstaller) neverRepeat() {}

func (m *moduleInstaller) workDir(job *Job) string {
	return m.Store.Path(job.New.Name, versions.DirModule)
}

func (m *moduleInstaller) Stage(ctx context.Context, job *Job) error {
	if _, err := os.Stat(m.modulePath(job)); err != nil {
		return api.Failf(api.ErrorUnsupported, "update module %s is not on this machine: %w", job.Spec().Module, err)
	}
	write := job.writeFile
	if job.New.Unpacked() {
		write = func(dir string) error { return unpack(job, dir) }
	}
	if err := m.writeVersion(job, write); err != nil {
		return err
	}
	if err := m.createTree(job); err != nil {
		return fmt.Errorf("lay out module's files: %w", err)
	}
	if job.Victims != nil { // the module can be asked only while it has a tree
		if err := m.checkSupportsRollback(ctx, job); err != nil {
			return err
		}
	}
	return m.download(ctx, job)
}

func (m *moduleInstaller) Apply(ctx context.Context, job *Job) (Restart, error) {
	if err := m.call(ctx, job, "ArtifactInstall", nil); err != nil {
		return RestartNone, err
	}
	answer, err := m.ask(ctx, job, "NeedsArtifactReboot")
	if err != nil {
		return RestartNone, err
	}
	restart, ok := map[string]Restart{"": RestartNone, "No": RestartNone, "Yes": RestartModule, "Automatic": RestartSystem}[answer]
	if !ok {
		return RestartNone, fmt.Errorf("module answers NeedsArtifactReboot with %.40q", answer)
	}
	_, err = m.FileInstaller.Apply(ctx, job)
	return restart, err
}

func (m *moduleInstaller) Verify(ctx context.Context, job *Job) error {
	if job.Restart == RestartNone {
		return nil
	}
	return m.call(ctx, job, "ArtifactVerifyReboot", nil)
}

func (m *moduleInstaller) Commit(ctx context.Context, job *Job) error {
	return m.call(ctx, job, "ArtifactCommit", nil)
}

// checkSupportsRollback returns an ErrNoRollback unless the module says that it can undo an install.
func (m *moduleInstaller) checkSupportsRollback(ctx context.Context, job *Job) error {
	switch answer, err := m.ask(ctx, job, "SupportsRollback"); {
	case err != nil:
		return err
	case answer == "" || answer == "No":
		return fmt.Errorf("%w: the module does not support it", ErrNoRollback)
	case answer != "Yes":
		return fmt.Errorf("%w: module answers SupportsRollback with %.40q", ErrNoRollback, answer)
	}
	return nil
}

func (m *moduleInstaller) Revert(ctx context.Context, job *Job) error {
	if err := m.checkSupportsRollback(ctx, job); err != nil {
		return err
	}
	if err := m.call(ctx, job, "ArtifactRollback", nil); err != nil {
		return err
	}
	return m.FileInstaller.Revert(ctx, job)
}

func (m *moduleInstaller) reboot(ctx context.Context, job *Job) error {
	return m.call(ctx, job, "ArtifactReboot", nil)
}

func (m *moduleInstaller) revertReboot(ctx context.Context, job *Job) error {
	return m.call(ctx, job, "ArtifactRollbackReboot", nil)
}

func (m *moduleInstaller) VerifyRevert(ctx context.Context, job *Job) error {
	return m.call(ctx, job, "ArtifactVerifyRollbackReboot", nil)
}

func (m *moduleInstaller) AfterRevert(ctx context.Context, job *Job) error {
	return m.call(ctx, job, "ArtifactFailure", nil)
}

func (m *moduleInstaller) Cleanup(ctx context.Context, job *Job) error {
	tree := m.workDir(job)
	if _, err := os.Stat(tree); err != nil {
		return nil //nolint:nilerr // the module was never called, or cleaned up already
	}
	if err := m.call(ctx, job, "Cleanup", nil); err != nil {
		return err
	}
	return os.RemoveAll(tree)
}

func (m *moduleInstaller) modulePath(job *Job) string {
	dir := m.host.ModulesDir
	if dir == "" {
		dir = DefaultModulesDir
	}
	return filepath.Join(dir, job.Spec().Module)
}

// call runs the update module for one state of the protocol, such as ArtifactInstall. Its output goes to the job's
// log.
func (m *moduleInstaller) call(ctx context.Context, job *Job, state string, started func() func()) error {
	job.Log.Debug("module called", "module", job.Spec().Module, "state", state)
	err := m.exec(ctx, job, state, &job.Out, nil, started)
	if err != nil {
		return fmt.Errorf("%s: module %w", state, err)
	}
	return nil
}

// ask returns the module's answer to a query. Its standard error goes to the job's log.
func (m *moduleInstaller) ask(ctx context.Context, job *Job, query string) (string, error) {
	var out bytes.Buffer
	if err := m.exec(ctx, job, query, &limited{&out, 1 << 10}, &job.Out, nil); err != nil {
		return "", fmt.Errorf("%s: module %w", query, err)
	}
	return strings.TrimSpace(out.String()), nil
}

func (m *moduleInstaller) exec(ctx context.Context, job *Job, state string, out, errOut io.Writer, started func() func()) error {
	tree := m.workDir(job)
	return process.Run(ctx, process.Command{
		Argv: []string{m.modulePath(job), state, tree}, Dir: tree, Timeout: job.StepTimeout(), Out: out, Err: errOut, Started: started,
	})
}

// limited is a writer that passes on the first left bytes, and silently drops the rest.
type limited struct {
	w    io.Writer
	left int
}

// Write implements io.Writer.
func (l *limited) Write(p []byte) (int, error) {
	keep := p[:min(len(p), l.left)]
	l.left -= len(keep)
	if _, err := l.w.Write(keep); err != nil {
		return 0, err
	}
	return len(p), nil
}
