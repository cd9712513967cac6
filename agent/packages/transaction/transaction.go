// Package transaction runs a package manager in a process that outlives the
// agent.
//
// A package may restart the agent that installs it, and waits for the agent's end.
// So the package manager is not the agent's child: a helper process (this binary
// again) starts it, watches over its time and leaves the result on disk, where the
// agent finds it, before or after a restart of its own.
//
// The package owns the helper, the lock by which it is found again, and the end of
// programs that hang. It must never decide by what a package manager prints.
package transaction

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
)

// Command is one call of a package manager.
type Command struct {
	Argv []string `json:"argv"`
	Env  []string `json:"env,omitempty"` // besides the basic variables
	// Before is another command of the package manager that runs first. Its result is ignored.
	Before []string `json:"before,omitempty"`
	// After are commands that run last, if Argv has succeeded.
	After [][]string `json:"after,omitempty"`
	// HoldLock is a file whose lock the helper holds while the package manager runs,
	// and AwaitLock one whose lock nobody may hold when it starts. Both may be empty.
	HoldLock  string `json:"hold_lock,omitempty"`
	AwaitLock string `json:"await_lock,omitempty"`
	// Timeout is how long a script of a package, or the package manager between two scripts, may make
	// no progress.
	Timeout time.Duration `json:"timeout"`
}

// InTurn returns a command that makes some calls, until one fails. Without calls it is empty.
func InTurn(calls [][]string, env []string, timeout time.Duration) Command {
	if len(calls) == 0 {
		return Command{}
	}
	c := Command{Argv: calls[0], Env: env, Timeout: timeout}
	c.After = append(c.After, calls[1:]...) // nil if empty, as after a restart
	return c
}

// HelperArgs are the arguments by which this binary becomes the helper; the directory
// of the transaction follows.
var HelperArgs = []string{"agent", "run-transaction"}

// result is what the helper leaves behind.
type result struct {
	// Problem is why the package manager did not do its work, "" if it did.
	Problem string `json:"problem,omitempty"`
	// Ended lists the programs that exceeded their time and were ended.
	Ended []string `json:"ended,omitempty"`
}

// Files in the directory of a transaction.
const (
	fileCommand = "command.json"
	fileResult  = "result.json"
	fileOutput  = "output"
	// fileLock is locked by the helper for as long as it lives.
	fileLock = "lock"

	maxFile = 1 << 20 // bytes; a command can name thousands of packages
	// maxTail is how much of the output an error has, in bytes.
	maxTail = 4 << 10
	// waitEvery is how often the agent looks whether the helper has finished.
	waitEvery = 100 * time.Millisecond
)

// MaxOutput bounds the output of a transaction, in bytes. What is older is dropped.
const MaxOutput = 4 << 20

// ErrDetached says that the agent stops while the package manager keeps running. Run with
// the same arguments returns the result after the agent's next start.
var ErrDetached = fmt.Errorf("the package manager keeps running while the agent restarts: %w", context.Canceled)

// Run runs c and writes its output to out. dir is a directory that only this
// transaction uses: a run of the same command that an earlier process of the agent
// has started is waited for and not repeated. When ctx ends, the package manager
// goes on and Run returns ErrDetached. An empty command has nothing to do.
func Run(ctx context.Context, dir string, c Command, out io.Writer) error {
	if len(c.Argv) == 0 {
		return nil
	}
	// systemd may refuse a unit of its own to the helper; then it is started without.
	for _, unit := range []bool{true, false} {
		if err := begin(ctx, dir, c, unit); err != nil {
			return err
		}
		if err := wait(ctx, dir); err != nil {
			return err
		}
		r, err := readResult(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		_, _ = out.Write(tail(filepath.Join(dir, fileOutput), MaxOutput))
		if err := os.RemoveAll(dir); err != nil {
			return fmt.Errorf("clear transaction: %w", err)
		}
		return r.err()
	}
	return fmt.Errorf("run %s: the helper process ended without a result: %s", filepath.Base(c.Argv[0]), tail(filepath.Join(dir, fileOutput), maxTail))
}

// UntilStop returns a context that ends when the agent stops, as the closed channel says,
// and for no other reason that ctx may have.
func UntilStop(ctx context.Context, stop <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Wait blocks until no transaction is running in dir.
func Wait(ctx context.Context, dir string) error { return wait(ctx, dir) }

// Pending reports whether dir holds a transaction whose result Run has not returned.
func Pending(dir string) bool {
	_, err := readResult(dir)
	return err == nil || running(dir)
}

func (r *result) err() error {
	var notes []string
	if r.Problem != "" {
		notes = append(notes, r.Problem)
	}
	for _, e := range r.Ended {
		notes = append(notes, "ended because it took too long: "+e)
	}
	if r.Problem == "" {
		return nil // the package manager coped with what was ended
	}
	return api.Failf(api.ErrorInstall, "%s", strings.Join(notes, "; "))
}

// begin starts the helper, unless one for the same command is at work or done.
func begin(ctx context.Context, dir string, c Command, unit bool) error {
	var old Command
	err := durable.ReadJSON(filepath.Join(dir, fileCommand), maxFile, &old)
	if err == nil && reflect.DeepEqual(old, c) && Pending(dir) {
		return nil
	}
	if err := wait(ctx, dir); err != nil { // of another command, whose outcome nobody waits for
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("clear transaction: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make directory of transaction: %w", err)
	}
	if err := durable.WriteJSON(filepath.Join(dir, fileCommand), c); err != nil {
		return err
	}
	return start(dir, unit)
}

// wait returns once no helper works in dir.
func wait(ctx context.Context, dir string) error {
	for range backoff.NowAndEvery(ctx, waitEvery) {
		if !running(dir) {
			return nil
		}
	}
	return ErrDetached
}

func readResult(dir string) (*result, error) {
	r := &result{}
	if err := durable.ReadJSON(filepath.Join(dir, fileResult), maxFile, r); err != nil {
		return nil, err
	}
	return r, nil
}

// tail returns the last bytes of a file, nothing if it cannot be read.
func tail(path string, most int64) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > most {
		_, _ = f.Seek(-most, io.SeekEnd)
	}
	b, _ := io.ReadAll(io.LimitReader(f, most))
	return b
}
