package demo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/node/identity"
)

// process is one node or agent, with a data directory and a log file.
type process struct {
	id, region string
	dir        string
	exe        string
	args       []string
	env        []string
	logPath    string
	runtime    identity.Runtime // nodes only
	api        string           // nodes only: URL of the operator API, as the demo reaches it
	host       host

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan struct{}
	err  error
}

// processError reports a process that exited by itself.
type processError struct {
	id, log string
	err     error
}

func (e processError) Error() string {
	return fmt.Sprintf("%s exited: %v\n  next: read its log, %s", e.id, e.err, e.log)
}

func (m *Mesh) newProcess(id, region string, on host, args ...string) *process {
	p := &process{
		id: id, region: region, exe: m.Exe, host: on,
		dir: filepath.Join(m.Dir, id), logPath: filepath.Join(m.Dir, id+".log"),
	}
	p.args = append(args, "--data-dir", p.dir)
	if m.Debug {
		p.args = append(p.args, "--debug")
	}
	return p
}

// process returns the node or the agent with this ID.
func (m *Mesh) process(id string) *process {
	all := slices.Concat(m.nodes, m.agents)
	return all[slices.IndexFunc(all, func(p *process) bool { return p.id == id })]
}

// cleanEnv is this process's environment without REDFLAG_ variables: they are
// meant for another cluster.
func cleanEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "REDFLAG_") })
}

// start runs the process in its data directory.
func (p *process) start() error {
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return err
	}
	log, err := os.OpenFile(p.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cmd = p.host.command(p.exe, p.args...)
	p.cmd.Dir = p.dir
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = childAttributes()
	p.cmd.Env = append(cleanEnv(), p.env...)
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.id, err)
	}
	cmd, done := p.cmd, make(chan struct{})
	p.done = done
	go func() {
		err := cmd.Wait()
		p.mu.Lock()
		p.err = err
		p.mu.Unlock()
		close(done)
	}()
	return nil
}

// exited returns a processError once the process has exited.
func (p *process) exited() error {
	select {
	case <-p.done:
		p.mu.Lock()
		defer p.mu.Unlock()
		return processError{p.id, p.logPath, p.err}
	default:
		return nil
	}
}

func (p *process) interrupt() { _ = p.cmd.Process.Signal(os.Interrupt) }

// kill stops the process as a power cut would, without any cleanup.
func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// wait waits up to limit for the process to exit, then kills it.
func (p *process) wait(limit time.Duration) {
	select {
	case <-p.done:
	case <-time.After(limit):
		p.kill()
	}
}
