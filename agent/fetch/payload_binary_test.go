package fetch

import (
	"io"
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/install/installtest"
	"redflag/api"
	"redflag/trust/trusttest"
)

func TestOwnBinaryIsABaseOnlyForTheAgent(t *testing.T) {
	b := installtest.Box{Dir: t.TempDir()}
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("first"), 0o755))
	job := offlineFetcher(t).Begin(api.Command{}, api.Transfer{}, hclog.NewNullLogger())
	p := job.newPayload(Payload{Executable: b.Path("base")})
	target := trusttest.Target("redflag", "1.0", "redflag", []byte("first"), "info", 1<<18)
	require.Nil(t, p.ownBinary(target))

	target.Custom.Install = &api.Install{Type: api.InstallSelf}
	own := p.ownBinary(target)
	require.Equal(t, target.SHA256, own.SHA256)
	f, done, err := p.openBase(own)
	require.NoError(t, err)
	defer done()
	got, err := io.ReadAll(f)
	require.NoError(t, err)
	require.Equal(t, "first", string(got))
}
