//go:build linux

package soak

import (
	"context"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/backoff"
)

// flatHeap is how much a flat heap may rise, in bytes: the store has one or two tables in memory, and the node
// remembers the soak's rollouts.
const flatHeap = 6 << 20

// watchHeap samples the live heap of the node that is never killed, from a time on until ctx ends.
func (s *soak) watchHeap(ctx context.Context, from time.Time) {
	backoff.Sleep(ctx, time.Until(from))
	for backoff.Sleep(ctx, time.Second) {
		// The collector's goal is twice what it has last found alive. A paused node gives no sample.
		if goal, err := s.metric(ctx, soakWitness, "go_memstats_next_gc_bytes"); err == nil {
			s.heap = append(s.heap, int64(goal/2))
		}
	}
}

// checkHeap compares the first third of the samples with the last. The lowest of each counts, because a leak
// raises that too, while work in progress does not.
func (s *soak) checkHeap() {
	s.T.Helper()
	third := len(s.heap) / 3
	require.Positive(s.T, third, "the node has reported its heap too seldom")
	first := slices.Min(s.heap[:third])
	last := slices.Min(s.heap[len(s.heap)-third:])
	require.LessOrEqual(s.T, last-first, int64(flatHeap), "the live heap grows in the second half: %.1f → %.1f MiB", mib(first), mib(last))
	s.found("live heap of a node, flat in the second half", "%.1f → %.1f MiB", mib(first), mib(last))
}
