package fetch

import (
	"context"
	"os"
	"path/filepath"
	"runtime"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
)

// A small package has one block, so its rebuild uses one core. One after the other, such rebuilds take longer than the whole files
// over a fast link. So a machine that can afford it rebuilds one small package beside the rebuild whose turn it is.

const (
	// maxBeside is the size in bytes of the largest such package. Its rebuild begins anew after an interruption.
	maxBeside = 4 << 20
	// roomForTwo is how many bytes the machine must be able to spare, in memory and on disk, so that even the rebuild of a
	// kernel still fits.
	roomForTwo = 2 << 30
)

// fitsBeside reports whether the package c may be rebuilt while another rebuild runs.
func (r *rebuilds) fitsBeside(c api.Content, needs rebuild.Needs) bool {
	small := c.Size <= maxBeside && memoryFor(needs) <= rebuild.ProgramMemory
	return small && runtime.GOMAXPROCS(0) > 1 && min(r.memoryWhenIdle(), r.free()-needs.Disk()) >= roomForTwo
}

// inTurn calls run, which rebuilds a file, once no other rebuild is running. If fits is set, run may be called beside
// one other rebuild, and learns of that. The machine must have the programs and the memory that needs lists.
func (r *rebuilds) inTurn(ctx context.Context, needs rebuild.Needs, fits bool, run func(beside bool) error) error {
	var beside chan struct{} // a nil channel is never ready
	if fits && len(r.turn) > 0 {
		beside = r.beside
	}
	held := r.turn
	select {
	case r.turn <- struct{}{}:
	case beside <- struct{}{}:
		held = beside
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-held }()
	if err := checkPrograms(needs.Programs...); err != nil {
		return err
	}
	if spare, known := r.memory(); known {
		if err := checkMemory(memoryFor(needs), spare); err != nil {
			return err
		}
	}
	return run(held == r.beside)
}

// besideScratch returns the common prefix of the temporary files of a rebuild that runs beside another one.
func (r *rebuilds) besideScratch() string { return r.scratchPath() + ".beside" }

// removeBesideScratch removes those files after a crash. An error only wastes some space.
func (r *rebuilds) removeBesideScratch() {
	left, _ := filepath.Glob(r.besideScratch() + "*")
	for _, path := range left {
		_ = os.RemoveAll(path)
	}
}
