// Package process runs the programs that an agent waits for: scripts, update modules and
// questions to package managers. What has to outlive the agent runs by package transaction.
//
// It owns their environment, their time-outs and their end. It must never run
// anything by way of a shell.
package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// outputDelay is how long output is read after the program has ended. All that the
	// program itself wrote is there by then.
	outputDelay = time.Second
	// tailSize is what a Tail keeps unless it says otherwise, in bytes.
	tailSize = 4 << 10
	// A program whose file is open for writing is tried busyTries times, busyPause apart.
	busyTries = 100
	busyPause = 10 * time.Millisecond
)

// Command is a program to run.
type Command struct {
	Argv []string
	// RawArgs follows Argv. On Windows it is not quoted, because cmd.exe and installers have
	// rules of their own. Elsewhere it is split at spaces.
	RawArgs string
	Dir     string
	Env     []string // besides the basic ones
	Timeout time.Duration
	// Out gets the standard output and Err the standard error, which goes to Out where
	// it is nil. Neither gets anything after Run has returned, but what the program has
	// left in the background can write on.
	Out, Err io.Writer
	// Started is called once the process runs; what it returns is called when
	// the process has ended.
	Started func() (ended func())
}

// Runner replaces the programs of the operating system in a test on a simulated clock, which stands still
// while a real program runs.
type Runner func(context.Context, Command) error

type runnerKey struct{}

// WithRunner makes Run and Ask call run instead of starting a program, unless run is nil.
func WithRunner(ctx context.Context, run Runner) context.Context {
	return context.WithValue(ctx, runnerKey{}, run)
}

// Run runs a program in a process group of its own, which dies as a whole with
// the time-out and, on Linux, the program with this process: nothing goes on
// behind the back of a restarted agent.
func Run(ctx context.Context, c Command) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if run, _ := ctx.Value(runnerKey{}).(Runner); run != nil {
		return run(ctx, c)
	}
	stdout, err := capture(c.Out)
	if err != nil {
		return err
	}
	defer stdout.close()
	stderr := stdout
	if c.Err != nil {
		if stderr, err = capture(c.Err); err != nil {
			return err
		}
		defer stderr.close()
	}
	runtime.LockOSThread() // the death signal is tied to the thread that starts the process
	defer runtime.UnlockOSThread()
	cmd, err := c.start(ctx, stdout, stderr)
	if err != nil {
		return explainStart(c.Argv[0], err)
	}
	if c.Started != nil {
		defer c.Started()()
	}
	err = cmd.Wait()
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s took longer than %s", filepath.Base(c.Argv[0]), c.Timeout)
	}
	if err != nil {
		return explainStart(c.Argv[0], fmt.Errorf("%s: %w", filepath.Base(c.Argv[0]), err)) // env finds no "bash\r"
	}
	return nil
}

// start starts the program. A script that the agent has just written can be busy for a moment: a
// process that another goroutine forked meanwhile keeps the file open until it executes its own
// program.
func (c Command) start(ctx context.Context, stdout, stderr *output) (*exec.Cmd, error) {
	for try := 1; ; try++ {
		cmd := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
		cmd.Dir, cmd.Env = c.Dir, Env(c.Env...)
		cmd.Stdout, cmd.Stderr = stdout.w, stderr.w
		isolate(cmd)
		appendRaw(cmd, c.RawArgs)
		cmd.Cancel = func() error { return killGroup(cmd.Process) }
		if err := cmd.Start(); !errors.Is(err, syscall.ETXTBSY) || try == busyTries {
			return cmd, err
		}
		time.Sleep(busyPause)
	}
}

// passedOn names the variables of the agent that programs get as well.
var passedOn = []string{
	"PATH", "HOME", "TMPDIR", "TZ", "TEMP",
	"http_proxy", "https_proxy", "ftp_proxy", "all_proxy", "no_proxy",
	"HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "ALL_PROXY", "NO_PROXY",
}

// Env returns what every program gets, and more. The agent's own environment may hold a
// registration token, so it is not passed on.
func Env(more ...string) []string {
	env := []string{"LANG=C.UTF-8", "LC_ALL=C.UTF-8"}
	for _, key := range slices.Concat(passedOn, systemVariables) {
		if v, ok := os.LookupEnv(key); ok && v != "" {
			env = append(env, key+"="+v)
		}
	}
	if os.Getenv("PATH") == "" {
		env = append(env, "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	}
	if os.Getenv("HOME") == "" { // as in a service of systemd
		if u, err := user.Current(); err == nil {
			env = append(env, "HOME="+u.HomeDir)
		}
	}
	return append(env, more...)
}

// Tail keeps the last bytes that were written to it.
type Tail struct {
	Keep  int // how many; 0 for 4 KiB
	mu    sync.Mutex
	b     []byte
	inURL bool // the next bytes continue a URL that was dropped
}

// Write implements io.Writer.
func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.b = append(t.b, p...)
	t.dropURL()
	if over := len(t.b) - cmp.Or(t.Keep, tailSize); over > 0 {
		word := t.b[bytes.LastIndexAny(t.b[:over], " \n")+1:]
		t.inURL = bytes.Contains(word[:wordEnd(word)], []byte("://"))
		t.b = slices.Delete(t.b, 0, over)
		t.dropURL()
	}
	return len(p), nil
}

// dropURL removes the rest of a URL whose beginning is cut off. It could not be recognised, and its token
// would not be removed.
func (t *Tail) dropURL() {
	if t.inURL {
		t.b = slices.Delete(t.b, 0, wordEnd(t.b))
		t.inURL = len(t.b) == 0
	}
}

// wordEnd returns the length of the word that b begins with.
func wordEnd(b []byte) int {
	if end := bytes.IndexAny(b, " \n"); end >= 0 {
		return end
	}
	return len(b)
}

// String returns the kept output. If a program has redrawn a line with carriage returns, as dpkg does
// for percentages, only the last state of the line is included.
func (t *Tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []byte
	for line := range bytes.Lines(t.b) {
		last := bytes.LastIndexByte(bytes.TrimRight(line, " \r\n"), '\r')
		out = append(out, line[last+1:]...)
	}
	return string(out)
}

// Reset forgets it.
func (t *Tail) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.b, t.inURL = nil, false
}
