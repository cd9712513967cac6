//go:build linux

package execute

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/install/installtest"
	"redflag/api"
)

func TestRollbackAtOnceKeepsTheWindowForItsReboot(t *testing.T) {
	t.Parallel()
	m := newTill(t, api.InstallModule)
	next := func(cmd api.Command) string {
		require.NoError(t, os.RemoveAll(m.Path("journal.db")))
		m.send(cmd)
		return m.agent()
	}
	update := api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0", Terms: &api.Terms{AtOnce: true}}
	m.write("closed", closedWindow())
	require.Equal(t, closedByWindow, next(update), "only a rollback begins at once")
	m.write("closed", "")
	require.Equal(t, "ended: succeeded", m.agent())
	bad := m.probe(m.Box, t)

	reboots := "NeedsArtifactReboot) echo Yes;; ArtifactReboot) echo ' restarted' >>" + m.Path("did") + ";;\n"
	m.Module(t, "files", strings.Replace(installtest.FilesModule, "case \"$STATE\" in\n", "case \"$STATE\" in\n"+reboots, 1))
	m.write("closed", closedWindow())
	require.Equal(t, closedByWindow, next(api.Command{Kind: api.KindRollback, Artifact: "app", Undoes: "2.0", Terms: &api.Terms{AtOnce: true}}))
	require.NotEqual(t, bad, m.probe(m.Box, t), "the old version is back")
	require.Empty(t, m.read("did"))

	m.write("closed", "")
	require.Equal(t, "ended: succeeded", m.agent())
	require.Contains(t, m.read("did"), "restarted")
}

func TestFailedRollbackAtOnceDoesNotRebootOutsideTheWindow(t *testing.T) {
	t.Parallel()
	m := newTill(t, api.InstallModule)
	next := func(cmd api.Command) string {
		require.NoError(t, os.RemoveAll(m.Path("journal.db")))
		m.send(cmd)
		return m.agent()
	}
	require.Equal(t, "ended: succeeded", next(api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0"}))

	fails := "NeedsArtifactReboot) echo Automatic;; ArtifactVerifyReboot) exit 1;;\n"
	m.Module(t, "files", strings.Replace(installtest.FilesModule, "case \"$STATE\" in\n", "case \"$STATE\" in\n"+fails, 1))
	m.write("closed", closedWindow())
	require.Equal(t, closedByWindow, next(api.Command{Kind: api.KindRollback, Artifact: "app", Undoes: "2.0", Terms: &api.Terms{AtOnce: true}}))
	m.write("boot_id", "two") // somebody else has rebooted the machine
	require.Contains(t, m.agent(), "ended: failed")
	require.Empty(t, m.read("did"))
}
