package execute

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// undo carries out a rollback from one version to the one before.
func (m *machine) undo(undoes, installEarlierVersion string) api.Report {
	m.t.Helper()
	cmd := command(len(outbox(m.t, m.journal)) + 100)
	cmd.Kind, cmd.Version, cmd.Undoes, cmd.ReturnTo = api.KindRollback, "", undoes, installEarlierVersion
	accept(m.t, m.journal, cmd)
	return m.work()
}

// A machine that started out with the bad version gets the previous version, and no later rollback returns it
// to the bad one.
func TestRollbackToAVersionThatTheMachineNeverHad(t *testing.T) {
	m := newMachine(t, "1.0", "2.0", "3.0")
	require.Equal(t, api.StateSucceeded, m.install("2.0").State)
	require.Equal(t, api.StateSucceeded, m.undo("2.0", "1.0").State)
	require.Equal(t, "payload 1.0", running(t, m.versions.Dir))
	installed, err := m.versions.Installed()
	require.NoError(t, err)
	require.Empty(t, installed[0].Previous)
	require.Equal(t, api.ErrorNoPrevious, m.undo("", "").Failure.Class)

	require.Equal(t, api.StateSucceeded, m.undo("2.0", "").State, "it has another version by now")
	require.Equal(t, "payload 1.0", running(t, m.versions.Dir))
	require.Equal(t, api.StateSucceeded, m.install("3.0").State)
	require.Equal(t, api.StateSucceeded, m.undo("3.0", "2.0").State)
	require.Equal(t, "payload 1.0", running(t, m.versions.Dir), "a kept version takes precedence")
}

// Whatever a node says, a machine rolls back only a few versions.
func TestRollbackGoesBackAFewVersions(t *testing.T) {
	m := newMachine(t, "1.0", "2.0", "3.0", "4.0", "5.0", "6.0", "7.0", "8.0")
	require.Equal(t, api.StateSucceeded, m.install("7.0").State)
	require.Equal(t, api.ErrorDowngrade, m.undo("7.0", "1.0").Failure.Class)
	require.Equal(t, api.ErrorDowngrade, m.undo("7.0", "8.0").Failure.Class)
	require.Equal(t, api.StateSucceeded, m.undo("7.0", "4.0").State)
	require.Equal(t, api.StateSucceeded, m.undo("4.0", "2.0").State)
	require.Equal(t, api.ErrorDowngrade, m.undo("2.0", "1.0").Failure.Class)
	require.Equal(t, "payload 2.0", running(t, m.versions.Dir))
}

// A rollback never installs an edited file. Without a source for the signed one, the current version stays.
func TestRollbackToAnEditedVersionNeedsADownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0", "2.0")
		require.Equal(t, api.StateSucceeded, m.install("1.0").State)
		require.Equal(t, api.StateSucceeded, m.install("2.0").State)
		previous, err := m.versions.Previous("app")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(m.versions.Files(previous, previous.FileName), []byte("edited"), 0))

		m.shelf.onFetch = failing(errors.New("no link"))
		require.Contains(t, m.undo("2.0", "").Failure.Message, "has been changed on this machine's disk")
		require.Equal(t, "payload 2.0", running(t, m.versions.Dir))
		m.shelf.onFetch = nil
		require.Equal(t, api.StateSucceeded, m.undo("2.0", "").State)
		require.Equal(t, "payload 1.0", running(t, m.versions.Dir))
	})
}
