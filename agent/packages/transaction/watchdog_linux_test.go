package transaction

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A virtual machine is paused for a backup while a package manager runs.
func TestPauseOfTheMachineIsNoHang(t *testing.T) {
	manager := exec.CommandContext(t.Context(), "sleep", "1000")
	require.NoError(t, manager.Start())
	dog := watchdog{manager: manager.Process.Pid, timeout: 100 * time.Millisecond}
	dog.look(0)
	time.Sleep(2 * dog.timeout)
	dog.look(0)
	require.Empty(t, dog.ended)

	for range 2 * dog.timeout / dog.interval() {
		dog.look(0)
	}
	require.Len(t, dog.ended, 1)
	require.ErrorContains(t, manager.Wait(), "terminated")
}
