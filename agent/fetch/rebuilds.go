package fetch

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/swarm"
	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
)

// rebuilds decides whether a delta pays off on this machine and in which format, and lets the rebuilds from deltas take turns,
// because they need much memory. Payloads and cached files share it. It is safe for concurrent use.
type rebuilds struct {
	dir      string               // has the temporary files
	memory   func() (int64, bool) // see Config.Memory
	free     func() int64         // see Config.Free
	metered  func() bool          // see Config.Metered
	onDemand func() bool          // reports whether the agent's node is inside the site, and fetches on demand
	limits   *swarm.Limits
	jobs     *jobs
	log      hclog.Logger

	// turn is held while a file is rebuilt. It guards interrupted, and the files at scratchPath and baseScratch.
	turn chan struct{}
	// beside is held while a small package is rebuilt beside that file. It guards the files at besideScratch. No rebuild
	// holds both.
	beside      chan struct{}
	interrupted interruptedRebuilds

	spare      atomic.Pointer[int64] // bytes of memory; nil before the first reading
	begun      begunDeltas
	zstdTrials zstdTrials
}

// openRebuilds prepares the rebuilds in the directory of the cache, and removes the temporary files that a crash has left there.
func openRebuilds(cfg Config, jobs *jobs, log hclog.Logger) *rebuilds {
	dir := filepath.Join(cfg.DataDir, "mirror")
	r := &rebuilds{
		dir: dir, memory: cfg.Memory, free: cfg.Free, metered: cfg.Metered, onDemand: cfg.Nodes.OnDemand, limits: cfg.Limits, jobs: jobs, log: log,
		turn: make(chan struct{}, 1), beside: make(chan struct{}, 1),
		interrupted: interruptedRebuilds{filepath.Join(dir, "interrupted")}, begun: begunDeltas{filepath.Join(dir, "begun")},
	}
	r.interrupted.tidy()
	_ = os.Remove(r.scratchPath()) // an error only wastes some space
	_ = os.Remove(r.baseScratch()) // likewise
	r.removeBesideScratch()
	return r
}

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

// exclusively is inTurn for work that never runs beside the rebuild whose turn it is.
func (r *rebuilds) exclusively(ctx context.Context, needs rebuild.Needs, run func() error) error {
	return r.inTurn(ctx, needs, false, func(bool) error { return run() })
}

// scratchPath returns the path of the temporary file that a rebuild uses.
func (r *rebuilds) scratchPath() string { return filepath.Join(r.dir, "scratch") }

// baseScratch returns the path of the file into which a package is unpacked as a base.
func (r *rebuilds) baseScratch() string { return r.scratchPath() + ".base" }

// besideScratch returns the common prefix of the temporary files of a rebuild that runs beside another one.
func (r *rebuilds) besideScratch() string { return r.scratchPath() + ".beside" }

// removeBesideScratch removes those files after a crash. An error only wastes some space.
func (r *rebuilds) removeBesideScratch() {
	left, _ := filepath.Glob(r.besideScratch() + "*")
	for _, path := range left {
		_ = os.RemoveAll(path)
	}
}

// withFileAsBase calls use with the base for a delta. If name is nil, the base is file itself. Otherwise file is a package, and
// the base consists of the package's unpacked files.
func (r *rebuilds) withFileAsBase(ctx context.Context, file *io.SectionReader, name *pkgbase.Name, use func(rebuild.Base) error) error {
	if name == nil {
		return use(rebuild.File(file))
	}
	archive, err := pkgbase.Unpack(ctx, file, r.baseScratch())
	if err != nil {
		return err
	}
	defer archive.Close() //nolint:errcheck // the next start removes its file
	return use(rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return archive.Each(name, add) }))
}

// memoryFor returns how many bytes of memory a rebuild takes at least. A node may offer a delta from a stored record that
// only says which programs the rebuild needs. memoryFor returns an estimate in that case.
func memoryFor(needs rebuild.Needs) int64 {
	if needs.Memory == 0 && len(needs.Programs) > 0 {
		return rebuild.ProgramMemory
	}
	return cmp.Or(needs.LeastMemory, needs.Memory)
}

// checkMemory returns rebuild.ErrMemory if a rebuild needs more bytes than the machine can spare.
func checkMemory(needed, spare int64) error {
	spare = max(spare, 0)
	if needed > spare {
		return fmt.Errorf("%w: the rebuild takes %s, and it can spare %s", rebuild.ErrMemory, api.Bytes(needed), api.Bytes(spare))
	}
	return nil
}

// checkPrograms returns an error unless each of the named programs is xz or zstd, and is installed.
func checkPrograms(names ...string) error {
	for _, name := range names {
		known := name == "xz" || name == "zstd"
		if _, err := exec.LookPath(name); !known || err != nil {
			return fmt.Errorf("%w: it does not have the program %.20q", errUnable, name)
		}
	}
	return nil
}
