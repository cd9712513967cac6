//go:build linux

// Command pairbench compares the deltas between real pairs of versions with those of release 1.0.0, and for single
// programs with those of bsdiff, xdelta3 and zstd. With -rebuilds it compares what a rebuild costs with release 1.1.0.
//
// It keeps the result of each pair until its own code or that of the deltas changes, so a run continues one that has
// failed. It is a tool for developers and must never be part of a release.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"redflag/internal/base/durable"
)

//go:embed fetch.sh
var fetchScript string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "pairbench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 && args[0] == workerCommand {
		return work(ctx, args[1:])
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	f := flag.NewFlagSet("pairbench", flag.ContinueOnError)
	dir := f.String("dir", filepath.Join(cache, "redflag", "pairs"), "folder for downloads and results; delete it to get newer versions")
	only := f.String("only", "", "pairs to measure, also if they have a result, comma separated")
	jobs := f.Int("jobs", runtime.NumCPU(), "pairs to measure at the same time; each takes up to 2 GiB of memory")
	last := f.String("rebuilds", "", "measure rebuilds on a weak machine instead, beside this pairbench of the last release")
	if err := f.Parse(args); err != nil {
		return err
	}
	chosen, err := choose(*only)
	if err != nil {
		return err
	}
	b, err := newBench(ctx, *dir)
	if err != nil {
		return err
	}
	if *last != "" {
		return b.measureRebuilds(ctx, *last, max(*jobs, 1))
	}
	b.again = *only != ""
	results, err := b.measureAll(ctx, chosen, max(*jobs, 1))
	if err != nil || b.again {
		return err
	}
	return b.leaveRows(results)
}

// bench is one run.
type bench struct {
	dir     string // what fetch.sh has written
	self    string // the path of this program
	results string // the folder with the results of this build
	again   bool   // whether earlier results are ignored
}

// newBench downloads the files that dir lacks.
func newBench(ctx context.Context, dir string) (*bench, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	build, err := hashOf(self)
	if err != nil {
		return nil, err
	}
	b := &bench{dir: dir, self: self, results: filepath.Join(dir, "results", build)}
	if err := os.MkdirAll(b.results, 0o755); err != nil {
		return nil, err
	}
	fetch := exec.CommandContext(ctx, "sh", "-c", fetchScript)
	fetch.Dir = dir
	fetch.Stderr = os.Stderr
	if err := fetch.Run(); err != nil {
		return nil, fmt.Errorf("download the pairs: %w", err)
	}
	return b, nil
}

// measureAll prints each result when it is there, and returns them by ID. A pair that fails does not stop the others.
func (b *bench) measureAll(ctx context.Context, chosen []pair, jobs int) (map[string]*result, error) {
	slices.SortStableFunc(chosen, func(x, y pair) int { return y.minutes - x.minutes })
	results := map[string]*result{}
	failures := make([]error, len(chosen))
	var running errgroup.Group
	running.SetLimit(jobs)
	for i, p := range chosen {
		r := new(result)
		results[p.id] = r
		running.Go(func() error {
			if err := b.loadOrMeasure(ctx, p, r); err != nil {
				failures[i] = fmt.Errorf("%s: %w", p.id, err)
				fmt.Fprintln(os.Stderr, failures[i])
			} else {
				fmt.Print(describeLines(p.lines(r)))
			}
			return nil
		})
	}
	_ = running.Wait() // the errors are in failures
	return results, errors.Join(failures...)
}

func (b *bench) loadOrMeasure(ctx context.Context, p pair, r *result) error {
	all, err := p.files(b.dir)
	if err != nil {
		return err
	}
	r.Versions = versionsOf(all)

	path := filepath.Join(b.results, p.id+".json")
	var earlier result
	kept := readJSON(path, &earlier) == nil && earlier.Versions == r.Versions
	if kept && !b.again {
		*r = earlier
		return nil
	}
	r.By = map[string]cost{}
	for _, f := range all {
		if err := b.measure(ctx, p, f, r); err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
	}
	return writeJSON(path, r)
}

func readJSON(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

func writeJSON(path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, text, 0o644)
}
