package daemon

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"redflag/internal/backoff"
)

const (
	burstInterval = 10 * time.Second
	// burstBytes is what a process allocates at least in a burstInterval of work.
	burstBytes = 8 << 20
)

// afterBursts calls f whenever a quiet interval follows a busy one, until ctx ends. Under steady load it never does.
func afterBursts(ctx context.Context, allocated func() uint64, f func()) {
	before := allocated()
	wasBusy := false
	for backoff.Sleep(ctx, burstInterval) {
		now := allocated()
		busy := now-before >= burstBytes
		if wasBusy && !busy {
			f()
		}
		before = now
		wasBusy = busy
	}
}

// allocatedBytes returns the sum of all allocations of this process.
func allocatedBytes() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

// returnMemory gives free memory back to the system. By itself, the runtime keeps as much again as is in use.
func returnMemory() {
	runtime.GC() // pooled buffers survive one collection
	debug.FreeOSMemory()
}
