package execute

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/p2p"
)

func TestCommandWaitsForTheDisk(t *testing.T) {
	for cause, status := range map[error]string{syscall.ENOSPC: waitsForRoom, durable.ErrReadOnly: waitsForWrites} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, "1.0")
			m.shelf.onFetch = failing(fmt.Errorf("%w: %w", p2p.ErrDisk, cause))
			m.send(command(1))
			m.runs()
			activity, _ := m.Activity()
			require.Equal(t, api.ActivityDegraded, activity)
			require.Equal(t, "queued: "+status, m.status(1))
			m.shelf.set(func() { m.shelf.onFetch = nil }) // somebody has fixed the disk
			require.Equal(t, "succeeded", m.after(longestFullPause, 1))
		})
	}
}
