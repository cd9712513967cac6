package install_test

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
)

// An agent of 1.0.0 has installed a package whose script rewrites an edited configuration file. Today's agent rolls it back.
func TestDebRollbackRestoresStoredConfiguration(t *testing.T) {
	b := debBox(t)
	conf := b.Path("root/etc/probe.conf")
	b.InstallByHand(t, installtest.DebWith(t, "1.0", map[string]string{"DEBIAN/conffiles": "/etc/probe.conf\n", "etc/probe.conf": "port=1"}))
	require.NoError(t, os.WriteFile(conf, []byte("port=9"), 0o600))
	next := installtest.DebWith(t, "2.0", map[string]string{"DEBIAN/conffiles": "/etc/probe.conf\n", "etc/probe.conf": "listen=2"})
	r := unhealthy("2.0", next)
	b.Begin(t, install.Progress{New: r})
	replaced := errors.New("the agent is replaced")
	require.ErrorIs(t, b.Work(t, next, func(step string) error {
		if step == string(install.StageChecking)+" journalled" {
			return replaced
		}
		return nil
	}), replaced)
	require.NoError(t, os.WriteFile(conf, []byte("listen=9"), 0o600))
	require.FileExists(t, conf+".dpkg-dist")

	const stored = `{"package":{"name":"redflag-probe","arch":"all","version":"1.0","status":"installed"},` +
		`"files":[{"path":%q,"copy":"0","mode":416,"uid":%d,"gid":%d},{"path":%q}]}`
	store := b.Engine(t).Store
	require.NoError(t, os.Remove(store.Files(&r, ".conffiles")))
	require.NoError(t, os.WriteFile(store.Path("app", "before", "0"), []byte("port=9"), 0o600))
	before := fmt.Appendf(nil, stored, conf, os.Getuid(), os.Getgid(), conf+".dpkg-dist")
	require.NoError(t, os.WriteFile(store.Path("app", "before", "before.json"), before, 0o600))

	enginetest.RequireRolledBack(t, b.Work(t, next, nil))
	require.Equal(t, "1.0 install installed", status(t, b))
	require.Equal(t, "port=9", installtest.Read(t, conf))
	info, err := os.Stat(conf)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o640), info.Mode())
	require.NoFileExists(t, conf+".dpkg-dist")
}
