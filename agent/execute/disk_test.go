package execute

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p"
)

func TestCommandWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0")
		m.shelf.onFetch = failing(fmt.Errorf("%w: %w", p2p.ErrDisk, syscall.ENOSPC))
		m.send(command(1))
		m.runs()
		activity, _ := m.Activity()
		require.Equal(t, api.ActivityDegraded, activity)
		require.Equal(t, "queued: "+waitsForRoom, m.status(1))
		m.shelf.set(func() { m.shelf.onFetch = nil }) // somebody has made room
		require.Equal(t, "succeeded", m.after(longestFullPause, 1))
	})
}
