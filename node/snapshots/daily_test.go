package snapshots

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDailyBackupLeavesRoomForTheNode(t *testing.T) {
	const gib = 1 << 30
	for free, want := range map[int64]bool{50 * gib: true, 30 * gib: false, 3 * gib: false} {
		fit, err := payloadsFit(free, 100*gib, gib, 10*gib)
		require.NoError(t, err)
		require.Equal(t, want, fit, free)
	}
	_, err := payloadsFit(2*gib, 100*gib, gib, 0)
	require.ErrorContains(t, err, "the backup needs")
}
