package execute

import (
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/install"
	"redflag/agent/install/installtest"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/trust/trusttest"
)

func TestOwnBinaryIsABaseOnlyForTheAgent(t *testing.T) {
	b := installtest.Box{Dir: t.TempDir()}
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("first"), 0o755))
	store, err := versions.Open(b.Path("artifacts"))
	require.NoError(t, err)
	j := testJournal(t, b.Path("journal.db"))
	defer j.Close()
	e := testExecutor(j, store, newShelf(), install.Host{Executable: b.Path("base")})
	target := trusttest.Target("redflag", "1.0", "redflag", []byte("first"), "info", 1<<18)
	require.Nil(t, e.ownBinary(target))

	target.Custom.Install = &api.Install{Type: api.InstallSelf}
	own := e.ownBinary(target)
	require.Equal(t, target.SHA256, own.SHA256)
	f, done, err := e.openBase(own)
	require.NoError(t, err)
	defer done()
	got, err := io.ReadAll(f)
	require.NoError(t, err)
	require.Equal(t, "first", string(got))
}
