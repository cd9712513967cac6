package agent

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/status"
	"redflag/api"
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
