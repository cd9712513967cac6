package fleet

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAgentRow(t *testing.T) {
	silent := api.Agent{ID: "kiosk-1", Region: "eu", Labels: map[string]string{"role": "kiosk", "floor": "2"}}
	require.Equal(t, []string{"kiosk-1", "eu", "floor=2,role=kiosk", "silent", "never", "-", "-", "-"}, agentRow(silent))

	polling, lock := silent, true
	polling.Presence = &api.Presence{
		Node: "eu1", Activity: api.ActivityIdle, LastPoll: time.Now().Add(-5 * time.Minute),
		Installed: []api.Installed{{Name: "app", Version: "1.4.0", SHA256: "e3b0"}}, Readiness: &api.Readiness{PackageLock: &lock},
	}
	row := agentRow(polling)
	require.Len(t, row, len(agentColumns))
	require.Equal(t, []string{"idle", "5m ago", "eu1", "package locked", "app 1.4.0"}, row[3:])
}
