package rebuild

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"redflag/internal/base/memory"
)

// ErrMemory means that a rebuild was stopped to leave the memory to the machine's own programs.
var ErrMemory = errors.New("the machine is short of memory")

const (
	// OwnMemory is the most bytes that this process takes to apply a delta in the form Compact.
	OwnMemory = 128 << 20
	// ownMemoryQuick is the same for the form Quick.
	ownMemoryQuick = 64 << 20
	// watchInterval is how often a rebuild reads how much memory is left.
	watchInterval = 100 * time.Millisecond
)

// footprint bounds the resident memory of a program, which grows with its input until its buffers are full.
type footprint struct {
	leastMiB, mostMiB int64
	perByte           int64 // bytes for each byte of input
}

// xzFootprint is that of an xz for which xz -vv reports this much memory.
func xzFootprint(mib int64) footprint {
	const program = 3
	return footprint{leastMiB: mib/5 + program, mostMiB: mib + program, perByte: 13}
}

// The footprints of zstd at its levels. That of a sized coder includes its input, which this process holds.
var (
	zstd3Footprint     = footprint{leastMiB: 8, mostMiB: 64, perByte: 2}
	zstd19Footprint    = footprint{leastMiB: 96, mostMiB: 300, perByte: 2}
	zstdSizedFootprint = footprint{leastMiB: 96, mostMiB: 352, perByte: 4}
	zstd22Footprint    = footprint{leastMiB: 720, mostMiB: 850, perByte: 2}
)

// of returns the bytes that the program takes for an input of this length.
func (f footprint) of(length int64) int64 {
	return min(f.most(), f.leastMiB<<20+f.perByte*min(length, f.most()))
}

func (f footprint) most() int64 { return f.mostMiB << 20 }

// leastMemoryOf returns the most bytes that the programs for these parts take at once, if one job runs at a time.
func leastMemoryOf(parts []part) (most int64) {
	for _, p := range parts {
		c, within := &coders[p.coder], leastMemoryOf(p.parts)
		if _, job := c.job(p.length); job > 0 {
			most = max(most, job, within)
		} else {
			most = max(most, c.memory.of(p.length)+within)
		}
	}
	return most
}

// memoryOf is leastMemoryOf without jobs. Then the program of a part keeps running
// while those of the parts within it run, one after the other.
func memoryOf(parts []part) (most int64) {
	for _, p := range parts {
		most = max(most, coders[p.coder].memory.of(p.length)+memoryOf(p.parts))
	}
	return most
}

// classOf returns the bytes that suffice for any package whose kernel has this coder.
func classOf(kernel int) int64 {
	return OwnMemory + coders[debCoder].memory.most() + coders[kernel].memory.most()
}

// MemoryClass rounds the bytes that a machine can spare down to the least Options.Memory that gives the same deltas.
func MemoryClass(spare int64) (class int64) {
	for _, kernel := range kernelCoders {
		if classOf(kernel) <= spare {
			class = max(class, classOf(kernel))
		}
	}
	return class
}

// machine is the file system that tells how much memory is left. Tests replace it.
var machine = os.DirFS("/")

// canSpare returns ErrMemory unless the machine can spare more than this many bytes now.
func canSpare(bytes int64) error {
	if spare, known := memory.Spare(machine); known && spare <= bytes {
		return fmt.Errorf("%w: it can spare %d MiB", ErrMemory, spare>>20)
	}
	return nil
}

// watchMemory returns a context that ends with ErrMemory once the machine is down to its reserve.
func watchMemory(ctx context.Context) (_ context.Context, stop func()) {
	wasShort := false // one reading may be off, as the counters of the kernel are not read at the same instant
	return watch(ctx, watchInterval, func() error {
		err := canSpare(0)
		if err != nil && wasShort {
			return err
		}
		wasShort = err != nil
		return nil
	})
}
