package execute

import (
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/journal"
	"redflag/api"
)

// A postponed command removes versions before it has a result that could name their edited files.
func TestEditedFilesAreNamedInTheNextResult(t *testing.T) {
	m := newMachine(t, "1.0", "2.0", "3.0", "4.0")
	m.versions.Keep = 2
	m.install("1.0")
	m.install("2.0")
	previous, err := m.versions.Previous("app")
	require.NoError(t, err)
	m.install("3.0")
	require.NoError(t, os.WriteFile(m.versions.Files(previous, "local.conf"), []byte("edited"), 0o600))

	m.versions.Keep = 1
	postponed := &task{Entry: &journal.Entry{}, cmd: api.Command{Kind: api.KindInstall, Artifact: "app"}, log: hclog.NewNullLogger()}
	postponed.state = stateWorking
	m.pruneVersions(postponed)
	require.NoDirExists(t, m.versions.Files(previous))
	require.Contains(t, m.install("4.0").Log.Stdout, "files that were edited or added on the machine are kept in")
}
