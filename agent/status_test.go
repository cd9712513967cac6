package agent

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/status"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/testwait"
)

func TestStatusWithoutALink(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	node := c.node("n1", "eu")
	c.publish("app", "1.0", payload(1, 1<<10))
	cfg := c.config()
	stop := start(t, cfg)
	c.await(c.order(api.KindInstall, "app", "1.0"))
	node.stop()

	var s *status.Status
	require.Eventually(t, func() bool {
		s, _ = status.Read(t.Context(), cfg.DataDir)
		return s != nil && s.Contact.Error != ""
	}, testwait.Patience, 20*time.Millisecond)
	require.Equal(t, "n1", s.Contact.Node)
	require.Equal(t, "install app 1.0", s.LastChange.What)
	require.Equal(t, api.StateSucceeded, s.LastChange.State)

	stop()
	s, err := ReadStatus(t.Context(), cfg.DataDir)
	require.NoError(t, err)
	require.True(t, s.Stopped)
	require.Equal(t, "install app 1.0", s.LastChange.What)
}

// The old agent refuses an update whose binary fails Prove, so a cluster never gets an agent that it cannot command.
func TestNodeThatIsTooOld(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	node := c.node("n1", "eu")
	c.set(func() { node.lies = func(_ api.PollRequest, resp *api.PollResponse) { resp.Protocol = 4 } })
	c.publish("app", "1.0", payload(1, 1<<10))
	install := c.order(api.KindInstall, "app", "1.0")
	cfg := c.config()
	var log bytes.Buffer
	cfg.Logger = telemetry.NewLogger("agent", &log, false)
	stop := start(t, cfg)

	var s *status.Status
	require.Eventually(t, func() bool {
		s, _ = status.Read(t.Context(), cfg.DataDir)
		return s != nil && s.Contact.Error != ""
	}, testwait.Patience, 20*time.Millisecond)
	require.Regexp(t, "too old for this agent.*upgrade the nodes", s.Contact.Error)
	require.Empty(t, s.Commands)
	require.NoError(t, durable.WriteJSON(filepath.Join(cfg.DataDir, fileProve), api.PollRequest{}))
	require.ErrorContains(t, Prove(t.Context(), Config{DataDir: cfg.DataDir}), "too old for this agent")

	c.set(func() { node.lies = nil })
	require.Equal(t, api.StateSucceeded, c.await(install).State, "the node was upgraded")
	stop()
	require.Contains(t, log.String(), "too old for this agent")
}
