//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"redflag/internal/deltas/rebuild"
)

// A worker is a process that takes one of these steps, so that its time and memory are those of the step.
const (
	workerCommand = "worker"
	makeQuick     = "make-quick"
	makeCompact   = "make-compact"
	apply         = "apply"
)

const (
	// The levels of zstd in release 1.0.0.
	nodeLevel, publishLevel = 11, 3
	// spareMemory is that of the machine which gets the deltas.
	spareMemory = 2 << 30
)

// task is a file, and the directory for all that is made from it. The old version of a package is a file of writeBase.
type task struct {
	file
	kind kind
	dir  string
}

func (t task) delta() string   { return filepath.Join(t.dir, "delta") }
func (t task) rebuilt() string { return filepath.Join(t.dir, "rebuilt") }
func (t task) report() string  { return filepath.Join(t.dir, "memory") }

func (t task) command(self, step string) []string {
	return []string{self, workerCommand, step, string(t.kind), t.old, t.fresh, t.dir}
}

func work(ctx context.Context, args []string) error {
	if len(args) != 5 {
		return errors.New("a worker takes STEP KIND OLD NEW DIRECTORY")
	}
	step := args[0]
	t := task{kind: kind(args[1]), file: file{args[2], args[3]}, dir: args[4]}
	err := withFile(t.old, func(old *io.SectionReader) error {
		return withFile(t.fresh, func(fresh *io.SectionReader) error {
			switch {
			case step == apply:
				return t.apply(ctx, old, fresh.Size())
			case t.kind == packages:
				return t.makeForPackage(ctx, step, old, fresh)
			default:
				return t.makeForFile(ctx, step)
			}
		})
	})
	if err != nil {
		return err
	}
	return t.reportMemory()
}

func (t task) makeForPackage(ctx context.Context, step string, old, fresh *io.SectionReader) error {
	options := rebuild.Options{Level: nodeLevel, Version: rebuild.VersionProbes}
	if step == makeCompact {
		options.Version = rebuild.Version
		options.AllLevels = true
		options.Form = rebuild.Compact
		options.Memory = rebuild.MemoryClass(spareMemory)
	}
	_, err := rebuild.Make(ctx, t.delta(), readBase(old), fresh, options)
	return err
}

func (t task) makeForFile(ctx context.Context, step string) error {
	if step == makeCompact {
		return rebuild.MakeCompactFiles(ctx, t.delta(), t.old, t.fresh)
	}
	level := nodeLevel
	if t.kind == payload {
		level = publishLevel
	}
	return rebuild.MakeFiles(ctx, t.delta(), t.old, t.fresh, level)
}

func (t task) apply(ctx context.Context, old *io.SectionReader, length int64) error {
	out, err := os.Create(t.rebuilt())
	if err != nil {
		return err
	}
	scratch := filepath.Join(t.dir, "scratch")
	err = withFile(t.delta(), func(delta *io.SectionReader) error {
		if t.kind == packages {
			return rebuild.Apply(ctx, out, readBase(old), length, delta, scratch)
		}
		return rebuild.ApplyFile(ctx, out, old, length, delta, scratch, scratch+".pieces")
	})
	return errors.Join(err, out.Close())
}

func (t task) reportMemory() error {
	var children syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children); err != nil {
		return err
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	u := usage{ChildKiB: float64(children.Maxrss)}
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &u.KiB); err != nil {
		return fmt.Errorf("read the peak memory: %w", err)
	}
	return writeJSON(t.report(), u)
}
