package install_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

func TestSelfRollsBackToTheBinaryThatRan(t *testing.T) {
	b := enginetest.New(t)
	store := b.Engine(t).Store
	update := func(version string) {
		require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallSelf, version, []byte(version)), []byte(version)))
	}
	rollBack := func() string {
		cur, err := store.Current("app")
		require.NoError(t, err)
		prev, err := store.Previous("app")
		require.NoError(t, err)
		require.NotNil(t, prev)
		b.Begin(t, install.Progress{New: *prev, Old: cur, IsRollback: true})
		require.NoError(t, b.Work(t, nil, nil))
		return installtest.Read(t, b.Engine(t).Host.Executable)
	}
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("first"), 0o755))
	update("1.0")
	update("2.0")
	require.Equal(t, "1.0", rollBack())
	require.Equal(t, "first", rollBack())

	update("3.0")
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("a package"), 0o755))
	update("4.0")
	require.Equal(t, "a package", rollBack())

	update("5.0")
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("5.0"), 0o755))
	update("6.0")
	require.Equal(t, "5.0", rollBack(), "the package has brought the installed binary")
}
