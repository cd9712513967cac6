package payloads

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScopesLeaveHalfOfTheDisk(t *testing.T) {
	t.Parallel()
	var u scopedUploads
	require.True(t, u.reserve(40, 0, 100))
	require.False(t, u.reserve(11, 0, 100), "the first is under way")
	u.release(40)
	require.False(t, u.reserve(11, 40, 60), "the first waits")
	require.True(t, u.reserve(10, 40, 60))
}
