package workaround

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLibraryRunsATimerForWebseeds fails once the library has no such timer, or has renamed it.
func TestLibraryRunsATimerForWebseeds(t *testing.T) {
	l := newLibrary(t, nil)
	require.True(t, StopWebseedTimer(l.client))
	require.False(t, StopWebseedTimer(l.client))
}
