//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// The tools that make deltas.
const (
	today    = "RedFlag"
	released = "RedFlag 1.0.0"
	bsdiff   = "bsdiff"
	xdelta   = "xdelta3 -9"
	zstd     = "zstd -19 --patch-from"
)

func (p pair) tools() []string {
	if p.kind == program {
		return []string{today, released, bsdiff, xdelta, zstd}
	}
	return []string{today, released}
}

// result is what was measured for a pair.
type result struct {
	Versions string
	Whole    float64 // bytes of the new files
	By       map[string]cost
}

// cost is that of one tool's deltas.
type cost struct {
	Bytes            float64
	Making, Applying usage
}

// usage is what a process has taken.
type usage struct {
	// Seconds is the processor time, with that of its children.
	Seconds float64
	// KiB is its own peak of resident memory, and ChildKiB that of its largest child.
	KiB, ChildKiB float64
	// CompressorsKiB is the peak of all its children together.
	CompressorsKiB float64
}

// then returns the usage of two processes that run one after the other.
func (u usage) then(next usage) usage {
	return usage{u.Seconds + next.Seconds, max(u.KiB, next.KiB), max(u.ChildKiB, next.ChildKiB), max(u.CompressorsKiB, next.CompressorsKiB)}
}

// job measures one file.
type job struct {
	task
	self string
	path string // the value of PATH
	weak bool   // the machine has little memory to spare
}

// measure adds the deltas of one file to r.
func (b *bench) measure(ctx context.Context, p pair, f file, r *result) error {
	return b.withJob(ctx, p, f, func(j job) error { return r.add(ctx, j, p.tools()...) })
}

// withJob calls use with the job for one file.
func (b *bench) withJob(ctx context.Context, p pair, f file, use func(job) error) error {
	dir, err := os.MkdirTemp("", "pairbench-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // it is a temporary directory
	j := job{task: task{kind: p.kind, file: f, dir: dir}, self: b.self, path: os.Getenv("PATH")}
	if p.debian13 {
		bin := filepath.Join(b.dir, "debian13", "bin")
		if _, err := os.Stat(bin); err != nil {
			return err
		}
		j.path = bin + ":" + j.path
	}
	if p.kind == packages {
		j.old = filepath.Join(dir, "base")
		err := withFile(f.old, func(deb *io.SectionReader) error { return writeBase(ctx, j.old, deb) })
		if err != nil {
			return err
		}
	}
	return use(j)
}

// add measures the deltas that some tools make for a job.
func (r *result) add(ctx context.Context, j job, tools ...string) error {
	for _, tool := range tools {
		c, err := j.measure(ctx, tool)
		if err != nil {
			return fmt.Errorf("%s: %w", tool, err)
		}
		sum := r.By[tool]
		r.By[tool] = cost{sum.Bytes + c.Bytes, sum.Making.then(c.Making), sum.Applying.then(c.Applying)}
	}
	size, err := sizeOf(j.fresh)
	r.Whole += size
	return err
}

func (j job) commands(tool string) (making, applying []string) {
	switch tool {
	case bsdiff:
		return []string{"bsdiff", j.old, j.fresh, j.delta()}, []string{"bspatch", j.old, j.rebuilt(), j.delta()}
	case xdelta:
		return []string{"xdelta3", "-f", "-e", "-9", "-s", j.old, j.fresh, j.delta()},
			[]string{"xdelta3", "-d", "-s", j.old, j.delta(), j.rebuilt()}
	case zstd:
		return []string{"zstd", "-qqf", "-19", "--patch-from", j.old, j.fresh, "-o", j.delta()},
			[]string{"zstd", "-qd", "--patch-from", j.old, j.delta(), "-o", j.rebuilt()}
	case released:
		return j.command(j.self, makeQuick), j.command(j.self, apply)
	default:
		return j.command(j.self, makeCompact), j.command(j.self, apply)
	}
}

func (j job) measure(ctx context.Context, tool string) (c cost, err error) {
	making, applying := j.commands(tool)
	c.Making, err = j.run(ctx, making)
	if err != nil {
		return c, fmt.Errorf("make the delta: %w", err)
	}
	c.Bytes, err = sizeOf(j.delta())
	if err != nil {
		return c, err
	}
	if tool == released && j.kind == packages { // it would only compress the same package again, for minutes
		return c, nil
	}
	c.Applying, err = j.run(ctx, applying)
	if err == nil {
		err = j.check()
	}
	if err != nil {
		return c, fmt.Errorf("apply the delta of %.0f bytes: %w", c.Bytes, err)
	}
	return c, errors.Join(os.Remove(j.delta()), os.Remove(j.rebuilt()))
}

func (j job) check() error {
	want, errWant := hashOf(j.fresh)
	got, errGot := hashOf(j.rebuilt())
	if err := cmp.Or(errWant, errGot); err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("the result has the SHA-256 %s, not %s", got, want)
	}
	return nil
}

// run runs a command under time(1). For a direct child, Linux would report at least the memory of this process.
func (j job) run(ctx context.Context, command []string) (u usage, err error) {
	report := filepath.Join(j.dir, "time")
	timed := append([]string{"time", "-o", report, "-f", `{"KiB": %M}`}, command...)
	if j.weak && slices.Contains(command, apply) {
		if timed, err = j.onWeakMachine(timed); err != nil {
			return u, err
		}
	}
	cmd := exec.CommandContext(ctx, timed[0], timed[1:]...)
	cmd.Env = append(os.Environ(), "PATH="+j.path)
	cmd.Stderr = os.Stderr
	var compressors float64
	look := func() { compressors = max(compressors, compressorsKiB(cmd.Process.Pid)) }
	if err := runAndLook(cmd, 50*time.Millisecond, look); err != nil {
		return u, err
	}
	if command[0] == j.self { // a worker tells its own memory from that of the compressors
		report = j.report()
	}
	err = readJSON(report, &u)
	u.CompressorsKiB = compressors
	u.Seconds = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	return u, err
}

func sizeOf(path string) (float64, error) {
	st, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return float64(st.Size()), nil
}

func hashOf(path string) (string, error) {
	hash := sha256.New()
	err := withFile(path, func(f *io.SectionReader) error {
		_, err := io.Copy(hash, f)
		return err
	})
	return hex.EncodeToString(hash.Sum(nil)), err
}

func withFile(path string, use func(*io.SectionReader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return use(io.NewSectionReader(f, 0, st.Size()))
}
