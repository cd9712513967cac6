package execute

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/api"
)

// fakeSystem is a machine on which apt offers an upgrade of bash.
func fakeSystem(t *testing.T) *packages.Machine {
	t.Helper()
	dir := t.TempDir()
	apt := "#!/bin/sh\necho 'Inst bash [5.2-1] (5.2-2 Debian-Security:12 [amd64])'\n"
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "usr/bin"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "usr/bin/apt-get"), []byte(apt), 0o755))
	return packages.Of(&system.System{Root: dir})
}

func TestScanGoesOutWithItsReport(t *testing.T) {
	m := newMachine(t, "1.0")
	require.Equal(t, api.StateSucceeded, m.install("1.0").State)
	m.system = fakeSystem(t)
	m.order(api.KindScan, "")
	report := m.work()
	require.Equal(t, api.StateSucceeded, report.State)
	require.Equal(t, []api.PackageUpdate{{Name: "bash", Installed: "5.2-1", Candidate: "5.2-2", Arch: "amd64", Security: true}}, report.Inventory.Updates)
	require.Equal(t, "1.0", report.Inventory.Artifacts[0].Version)

	reports := outbox(t, m.journal)
	require.Nil(t, reports[len(reports)-2].Inventory)
}

func TestUpdateAgentTakesNothingElse(t *testing.T) {
	m := newMachine(t, "1.0")
	m.order(api.KindUpdateAgent, "1.0")
	report := m.work()
	require.Equal(t, api.ErrorVerify, report.Failure.Class)
	require.Contains(t, report.Failure.Message, "--type self")
}
