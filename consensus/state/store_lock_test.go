//go:build !benchmark

package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

func TestOnlyTheRaceDetectorLetsTestsShareTheReadLock(t *testing.T) {
	r := fleet(t)
	r.mu.RLock()
	defer r.mu.RUnlock()
	shared := r.mu.TryRLock()
	if shared {
		r.mu.RWMutex.RUnlock()
	}
	require.Equal(t, tier.Race, shared)
}
