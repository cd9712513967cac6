package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/configfile"
	"redflag/internal/base/durable"
)

// stopWait is how long the agent may take to finish the current step of an install.
const stopWait = 12 * time.Minute

// Run is the main function of the Windows service. It runs the agent as a child process, because
// Windows cannot replace a process with an updated binary. This way even a crash reaches the event log.
func Run(ctx context.Context) error {
	log, err := eventlog.Open(Name)
	if err != nil {
		return fmt.Errorf("open the event log: %w", err)
	}
	defer log.Close()
	err = svc.Run(Name, handler(func(requests <-chan svc.ChangeRequest, status chan<- svc.Status) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptShutdown}
		go answer(requests, status, stop)
		supervise(ctx, &events{log: log})
	}))
	if errors.Is(err, windows.ERROR_FAILED_SERVICE_CONTROLLER_CONNECT) {
		return api.Errorf(api.CodeInvalid, "only the service control manager runs this command").WithHint("sc.exe start %s", Name)
	}
	return err
}

// handler is a service that ends without an error.
type handler func(requests <-chan svc.ChangeRequest, status chan<- svc.Status)

// Execute implements svc.Handler.
func (h handler) Execute(_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status) (bool, uint32) {
	h(requests, status)
	return false, 0
}

// answer serves the service control manager until the process ends.
func answer(requests <-chan svc.ChangeRequest, status chan<- svc.Status, stop func()) {
	for request := range requests {
		if request.Cmd != svc.Stop && request.Cmd != svc.Shutdown {
			status <- request.CurrentStatus
			continue
		}
		status <- svc.Status{State: svc.StopPending, WaitHint: uint32(stopWait.Milliseconds())}
		stop()
	}
}

// supervise keeps the agent running until ctx ends. An agent that has updated itself ends without
// an error.
func supervise(ctx context.Context, log *events) {
	wait := backoff.Backoff{Base: time.Second, Limit: time.Minute}
	for {
		began := time.Now()
		err := runAgent(ctx, log)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			log.failed(err)
		}
		if err == nil || time.Since(began) > wait.Limit {
			wait.Reset()
		}
		backoff.Sleep(ctx, wait.Next())
	}
}

// runAgent runs the agent in the directory of its configuration. The data directory is there too, unless
// the configuration names another.
func runAgent(ctx context.Context, log *events) error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, binary, "agent", "--config", ConfigFile())
	cmd.Dir = filepath.Dir(ConfigFile())
	if err := durable.MkdirAll(cmd.Dir, configDirMode); err != nil { // refuses a directory that another user owns
		return err
	}
	// An upgrade of the MSI deletes the service with its Environment value, but keeps this file.
	env, err := configfile.Env(filepath.Join(cmd.Dir, "agent.env"))
	if err != nil {
		return err
	}
	cmd.Env = slices.Concat(os.Environ(), env, []string{envSupervised + "=1"})
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr, cmd.Cancel, cmd.WaitDelay = log, log, input.Close, stopWait
	return cmd.Run()
}
