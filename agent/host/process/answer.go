package process

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	// maxAnswer limits how many bytes of a program's answer are read. It is enough for the file list of a
	// large package.
	maxAnswer = 64 << 20
	// maxLine bounds a line of an answer, in bytes.
	maxLine = 64 << 10
	// answerTime is the timeout of a program that only answers a question.
	answerTime = 5 * time.Minute
)

// errTooLong says that a program's output exceeded the limit.
var errTooLong = fmt.Errorf("the answer exceeds the limit of %d MiB", maxAnswer>>20)

// Question is a program that is run for its output.
type Question struct {
	Argv []string
	Env  []string // besides the basic ones
	// Timeout is five minutes by default.
	Timeout time.Duration
	// Codes are the exit codes, besides 0, that count as success.
	Codes []int
	// Err receives the standard error, and may be nil. Ask's error includes the end of that output.
	Err io.Writer
}

// Ask runs a program and returns what it prints. An *exec.ExitError in the error has the exit
// code.
func Ask(ctx context.Context, q Question) (string, error) {
	out, problem := &bounded{left: maxAnswer}, &Tail{}
	to := io.Writer(problem)
	if q.Err != nil {
		to = io.MultiWriter(problem, q.Err)
	}
	err := Run(ctx, Command{Argv: q.Argv, Env: q.Env, Timeout: cmp.Or(q.Timeout, answerTime), Out: out, Err: to})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && slices.Contains(q.Codes, exit.ExitCode()) {
		err = nil
	}
	if err == nil && out.left < 0 {
		err = errTooLong
	}
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, strings.TrimSpace(problem.String()))
	}
	return out.b.String(), nil
}

// bounded keeps what is written up to its bound, and drops the rest.
type bounded struct {
	b    strings.Builder
	left int
}

// Write implements io.Writer.
func (w *bounded) Write(p []byte) (int, error) {
	if w.left >= len(p) {
		w.b.Write(p)
	}
	w.left -= len(p)
	return len(p), nil
}

// Lines calls f with each line of r, which holds at most maxAnswer bytes.
func Lines(r io.Reader, f func(string)) error {
	bound := &io.LimitedReader{R: r, N: maxAnswer + 1}
	in := bufio.NewScanner(bound)
	in.Buffer(nil, maxLine)
	for in.Scan() {
		f(in.Text())
	}
	if bound.N <= 0 {
		return errTooLong
	}
	if errors.Is(in.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("a line of the answer exceeds the limit of %d KiB: %w", maxLine>>10, in.Err())
	}
	return in.Err()
}
