package execute

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/api"
)

func TestAnOldLookIsNoGoodNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		bad := api.SoakReport{CommandID: "c2", Problem: "web.service has restarted 2 times"}
		m.soaks.setWanted([]string{"c1", "c2"})
		m.soaks.set(api.SoakReport{CommandID: "c1"}, true)
		m.soaks.set(bad, true)
		time.Sleep(longestCheckPause)
		require.Len(t, m.Soaks(), 2)
		time.Sleep(checkLasts)
		require.Equal(t, []api.SoakReport{bad}, m.Soaks())
	})
}

func TestASoakFailsWithoutItsHealthChecks(t *testing.T) {
	m := newMachine(t, "1.0")
	id := m.install("1.0").CommandID
	require.Empty(t, m.openSoak(t.Context(), id, time.Now()).Problem)
	require.NoError(t, os.WriteFile(m.versions.Path("app", versions.LinkCurrent, versions.FileRecord), []byte("{"), 0o600))
	require.Contains(t, m.openSoak(t.Context(), id, time.Now()).Problem, "cannot read which health checks to run")
}
