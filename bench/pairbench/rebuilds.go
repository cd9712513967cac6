//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/bench/row"
)

// killedAt is the share of a package after which its rebuild is killed. A kernel's package grows in steps of up to a
// tenth, so the kill comes at about nine tenths, and rather earlier than later.
const killedAt = 0.83

// level9 is a package that fetch.sh packs with xz -9.
var level9 = pair{id: "level9", name: "level 9", kind: packages}

// rebuilds are the results of the suite of that name.
type rebuilds struct {
	compared []*comparison
	kernel   interruption
	level9   result
}

// comparison is a pair that this version rebuilds on a weak machine, and the last release on any.
type comparison struct {
	pair
	now, before result
}

// interruption is a rebuild that was killed and continued.
type interruption struct {
	versions      string
	share         float64 // of the result that was written
	before, after float64 // seconds of processor time
}

// measureRebuilds compares this version with the last release, whose pairbench has the path released.
func (b *bench) measureRebuilds(ctx context.Context, released string, jobs int) error {
	chosen, err := choose("server,chromium,kernel12")
	if err != nil {
		return err
	}
	server, browser := &comparison{pair: chosen[0]}, &comparison{pair: chosen[1]}
	r := rebuilds{compared: []*comparison{server, browser}}
	running, ctx := errgroup.WithContext(ctx)
	running.SetLimit(jobs)
	for _, c := range []*comparison{browser, server} { // the longest first
		running.Go(func() error { return b.measureOn(ctx, c.pair, &c.now, func(j *job) { j.weak = true }) })
		running.Go(func() error { return b.measureOn(ctx, c.pair, &c.before, func(j *job) { j.self = released }) })
	}
	running.Go(func() error { return b.interrupt(ctx, chosen[2], &r.kernel) })
	running.Go(func() error { return b.measureOn(ctx, level9, &r.level9, func(*job) {}) })
	if err := running.Wait(); err != nil {
		return err
	}
	for _, cell := range r.rows() {
		fmt.Print(describeLines([]line{{cells: []row.Row{cell}}}))
		if err := cell.Add(); err != nil {
			return err
		}
	}
	return nil
}

// measureOn measures the compact deltas of a pair, with jobs that setUp has changed.
func (b *bench) measureOn(ctx context.Context, p pair, r *result, setUp func(*job)) error {
	all, err := p.files(b.dir)
	if err != nil {
		return err
	}
	r.Versions = versionsOf(all)
	r.By = map[string]cost{}
	for _, f := range all {
		err := b.withJob(ctx, p, f, func(j job) error {
			setUp(&j)
			return r.add(ctx, j, today)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
	}
	return nil
}

// interrupt kills the rebuild of a pair with one file, and lets another process finish it.
func (b *bench) interrupt(ctx context.Context, p pair, i *interruption) error {
	all, err := p.files(b.dir)
	if err != nil {
		return err
	}
	i.versions = versionsOf(all)
	return b.withJob(ctx, p, all[0], func(j job) error {
		making, applying := j.commands(today)
		if _, err := j.run(ctx, making); err != nil {
			return err
		}
		i.share, i.before, err = j.kill(ctx, applying)
		if err != nil {
			return err
		}
		u, err := j.run(ctx, applying)
		if err != nil {
			return err
		}
		i.after = u.Seconds
		return j.check()
	})
}

// kill runs a command until it has written killedAt of its result. It returns the exact share, and the processor time.
// That lacks the compressors that were still running.
func (j job) kill(ctx context.Context, command []string) (share, seconds float64, err error) {
	whole, err := sizeOf(j.fresh)
	if err != nil {
		return 0, 0, err
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "PATH="+j.path)
	cmd.Stderr = os.Stderr
	err = runAndLook(cmd, 10*time.Millisecond, func() {
		written, _ := sizeOf(j.rebuilt()) // it is missing at first
		if share = written / whole; share >= killedAt {
			_ = cmd.Process.Kill() // it may have been killed before
		}
	})
	if share < killedAt || err == nil {
		return 0, 0, errors.Join(errors.New("the rebuild has ended before it was killed"), err)
	}
	return share, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

func (c *comparison) line() line {
	now, before := c.now.By[today], c.before.By[today]
	first := seconds("time to apply, 1.1.0", before.Applying)
	first.Note = c.name + ": " + c.now.Versions
	return line{c.name, []row.Row{
		first,
		seconds("time to apply", now.Applying),
		{Name: "time against 1.1.0", Value: now.Applying.Seconds / before.Applying.Seconds, Goal: "≤ 1.05"},
		memory("memory of all compressors, 1.1.0", before.Applying.CompressorsKiB, ""),
		memory("memory of all compressors", now.Applying.CompressorsKiB, "≤ 128"),
		{Name: "delta against 1.1.0", Value: now.Bytes / before.Bytes, Goal: "≤ 1.02"},
	}}
}

func (r *rebuilds) rows() []row.Row {
	var lines []line
	for _, c := range r.compared {
		lines = append(lines, c.line())
	}
	k, nine := r.kernel, r.level9.By[today]
	return slices.Concat(byColumn(lines), []row.Row{
		{Name: "kernel: share written at kill -9", Value: k.share, Note: "kernel: " + k.versions},
		{Name: "kernel: time until then", Value: k.before, Unit: "s"},
		{Name: "kernel: time to finish", Value: k.after, Unit: "s"},
		{Name: "kernel: time to finish / whole rebuild", Value: k.after / (k.before / k.share), Goal: "≤ 0.333"},
		{Name: "level 9: package", Value: r.level9.Whole / 1e6, Unit: "MB", Goal: "≥ 50", Note: "level 9: " + r.level9.Versions},
		{Name: "level 9: delta / package", Value: nine.Bytes / r.level9.Whole, Goal: "≤ 0.7"},
		seconds("level 9: time to apply", nine.Applying),
		memory("level 9: memory of all compressors", nine.Applying.CompressorsKiB, ""),
	})
}
