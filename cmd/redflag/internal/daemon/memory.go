package daemon

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"redflag/internal/base/backoff"
)

const (
	quietInterval = 10 * time.Second
	// busyBytes is what a process allocates at least in a quietInterval of work.
	busyBytes = 8 << 20
	// A collection is worth its time for leastGarbage bytes, and for a fifth of a large heap.
	leastGarbage = 3 << 20
	garbageShare = 5
	// A process is in a rush if it allocates busyBytes in a rushInterval, and its heap may grow to largeHeap bytes.
	rushInterval = time.Second
	largeHeap    = 64 << 20
)

// whenQuiet calls collect after each quiet interval that ends with enough garbage, until ctx ends. Under steady
// load it never does.
func whenQuiet(ctx context.Context, heap func() (allocated, live uint64), collect func()) {
	before, _ := heap()
	collected := before
	for backoff.Sleep(ctx, quietInterval) {
		now, live := heap()
		if now-before < busyBytes && now-collected >= max(leastGarbage, live/garbageShare) {
			collect()
			collected = now
		}
		before = now
	}
}

// whenRushed calls speedUp after each interval of a rush, until ctx ends. A node then needs huge pages: on a virtual
// machine, a large heap of small pages makes all its work slower.
//
// The goal grows only with a collection. So while the process is idle and its heap is small, whenRushed waits in
// awaitCollection instead of waking after each interval.
func whenRushed(ctx context.Context, heap func() (allocated, live uint64), goal func() uint64, awaitCollection func(context.Context), speedUp func()) {
	before, _ := heap()
	for backoff.Sleep(ctx, rushInterval) {
		now, _ := heap()
		switch busy, large := now-before >= busyBytes, goal() >= largeHeap; {
		case busy && large:
			speedUp()
		case !busy && !large:
			awaitCollection(ctx)
			now, _ = heap()
		}
		before = now
	}
}

// awaitCollection returns after the next garbage collection, or when ctx ends.
func awaitCollection(ctx context.Context) {
	collected := make(chan struct{})
	// The object has a pointer, because the runtime keeps tiny objects without one together with others.
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	select {
	case <-collected:
	case <-ctx.Done():
	}
}

// heapGoal returns the size of the heap at which the next collection ends, in bytes.
func heapGoal() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

// heapBytes returns the sum of all allocations of this process, and what was in use at the last collection.
func heapBytes() (allocated, live uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64(), samples[1].Value.Uint64()
}

// returnMemory gives free memory back to the system. By itself, the runtime keeps as much again as is in use.
func returnMemory() {
	runtime.GC() // pooled buffers survive one collection
	debug.FreeOSMemory()
}
