//go:build unix

package transaction

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"redflag/agent/host/process"
	"redflag/internal/base/durable"
)

// lockPatience is how long another package manager may hold its lock.
const lockPatience = 10 * time.Minute

// Help is the helper process: it carries out the command that dir holds and leaves
// the result there.
func Help(dir string) error {
	lock := os.NewFile(3, fileLock) // see start
	defer lock.Close()
	unix.CloseOnExec(3)
	// Whoever stops the agent by its name means the agent, not this.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	var c Command
	if err := durable.ReadJSON(filepath.Join(dir, fileCommand), maxFile, &c); err != nil {
		return fmt.Errorf("read command of transaction: %w", err)
	}
	r := &result{}
	if err := r.run(dir, c); err != nil {
		r.Problem = err.Error()
	}
	return durable.WriteJSON(filepath.Join(dir, fileResult), r)
}

func (r *result) run(dir string, c Command) error {
	name := filepath.Base(c.Argv[0])
	ctx, cancel := context.WithTimeout(context.Background(), lockPatience)
	defer cancel()
	unlock, err := takeLocks(ctx, c)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer unlock()
	// A file and no pipe: services that a package starts may go on writing.
	output, err := os.OpenFile(filepath.Join(dir, fileOutput), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	if len(c.Before) > 0 {
		_ = r.watch(c, c.Before, output)
	}
	for _, argv := range append([][]string{c.Argv}, c.After...) {
		if err := r.watch(c, argv, output); err != nil {
			return fmt.Errorf("%s: %w", filepath.Base(argv[0]), err)
		}
	}
	return nil
}

// watch runs a program, and terminates scripts that hang.
func (r *result) watch(c Command, argv []string, output *os.File) error {
	cmd := exec.Command(argv[0], argv[1:]...) //nolint:noctx // the watchdog ends what hangs
	cmd.Env = process.Env(c.Env...)
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	dog := watchdog{manager: cmd.Process.Pid, timeout: c.Timeout}
	look := time.NewTicker(dog.interval())
	defer look.Stop()
	for {
		select {
		case err := <-done:
			r.Ended = append(r.Ended, dog.ended...)
			return err
		case <-look.C:
			printed, _ := output.Seek(0, io.SeekEnd) // without a size only the processor time counts as progress
			dog.look(printed)
			if printed > MaxOutput {
				_ = output.Truncate(0)
			}
		}
	}
}
