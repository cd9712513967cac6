//go:build unix

package process

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// systemVariables are the variables that programs expect on this system, besides passedOn.
var systemVariables []string

// appendRaw appends the words of text to the arguments.
func appendRaw(cmd *exec.Cmd, text string) { cmd.Args = append(cmd.Args, strings.Fields(text)...) }

// killGroup ends a process and all that it started.
func killGroup(p *os.Process) error { return syscall.Kill(-p.Pid, syscall.SIGKILL) }

// detach gives a program a session of its own, so that it ends with nobody else.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// close ends the capture when the program has ended.
func (o *output) close() {
	_ = o.w.Close()
	_ = o.r.SetReadDeadline(time.Now().Add(outputDelay))
	err := <-o.done
	if !errors.Is(err, os.ErrDeadlineExceeded) || handOver(o.r) {
		_ = o.r.Close()
		return
	}
	go func() { // the pipe lives as long as this process
		_ = o.r.SetReadDeadline(time.Time{})
		_, _ = io.Copy(io.Discard, o.r)
		_ = o.r.Close()
	}()
}

// handOver has another program read the pipe for as long as somebody writes to it, also
// when this process is gone.
func handOver(pipe *os.File) bool {
	cmd := exec.Command("cat") //nolint:noctx // it outlives this process
	cmd.Stdin = pipe           // and its output goes to /dev/null
	detach(cmd)
	if err := cmd.Start(); err != nil {
		return false
	}
	go func() { _ = cmd.Wait() }() // frees the process id
	return true
}
