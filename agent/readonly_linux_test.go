package agent

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/agent/poll"
	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// The file system becomes read-only under a running agent, and is still so at its next start.
func TestReadOnlyFileSystem(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	c := newCluster(t)
	c.node("n1", "eu")
	c.publish("app", "1.0", payload(1, 100<<10))
	c.publish("app", "2.0", payload(2, 100<<10))
	c.publish("tool", "1.0", payload(3, 100<<10))
	cfg := c.config()
	stop := start(t, cfg)
	require.Equal(t, api.StateSucceeded, c.await(c.order(api.KindInstall, "app", "1.0")).State)
	nextPoll := func(what string, ok func(api.PollRequest) bool) {
		t.Helper()
		before := c.count()
		require.Eventually(t, func() (found bool) {
			c.set(func() { found = len(c.polls) > before+1 && ok(c.polls[len(c.polls)-1]) })
			return found
		}, testwait.Patience, 10*time.Millisecond, what)
	}
	degraded := func(p api.PollRequest) bool {
		return p.Activity == api.ActivityDegraded && p.Readiness.Degraded == poll.ReadOnly && len(p.Installed) == 1 && len(p.Incidents) == 0
	}

	if err := unix.Mount(cfg.DataDir, cfg.DataDir, "", unix.MS_BIND, ""); err != nil {
		tier.Missing(t, "this machine allows no mounts: "+err.Error())
	}
	t.Cleanup(func() { _ = unix.Unmount(cfg.DataDir, unix.MNT_DETACH) })
	require.NoError(t, unix.Mount("", cfg.DataDir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	id := c.order(api.KindInstall, "app", "2.0")
	nextPoll("the command waits", func(p api.PollRequest) bool {
		return degraded(p) && len(p.Progress) == 1 && p.Progress[0].Waiting != ""
	})

	stop()
	stop = start(t, cfg)
	defer stop()
	nextPoll("the agent starts", func(p api.PollRequest) bool { return degraded(p) && len(p.Held) == 1 })
	unstored := c.order(api.KindInstall, "tool", "1.0")
	nextPoll("polls go on", func(p api.PollRequest) bool { return degraded(p) && len(p.Held) == 1 })

	require.NoError(t, unix.Mount("", cfg.DataDir, "", unix.MS_REMOUNT|unix.MS_BIND, ""))
	require.Equal(t, api.StateSucceeded, c.await(id).State)
	require.Equal(t, api.StateSucceeded, c.await(unstored).State)
	nextPoll("the machine is well", func(p api.PollRequest) bool { return p.Readiness.Degraded == "" })
}
