package release

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// makeInstall runs make install with the binary that other tests are using.
func makeInstall(t *testing.T) string {
	t.Helper()
	tier.Programs(t, "make")
	if found, _ := filepath.Glob(filepath.Join(checkout, "bin", "redflag")); len(found) == 0 {
		tier.Missing(t, "there is no bin/redflag; run: make build")
	}
	return "MAKEFLAGS= make --no-print-directory -C '" + checkout + "' -o build install "
}

const mainJob = `
printf 'region: eu\nmesh-listen: 127.0.0.1:7420\n' >/etc/redflag/node.yaml
systemctl enable --now redflag-node
export REDFLAG_CREDENTIAL=/var/lib/redflag-node/operator.json REDFLAG_PLAIN_KEYS=true
timeout 60 sh -c 'until redflag nodes | grep leader; do sleep 0.2; done'
redflag keys init
redflag settings set rollout.soak=0s poll.idle=1s poll.pending=300ms poll.downloading=300ms poll.installing=300ms
REDFLAG_TOKEN=$(redflag token create) redflag agent enrol --node 127.0.0.1:7420 --region eu --id till
echo payload >/tmp/app.bin
redflag publish /tmp/app.bin --name app --version 1
timeout 60 redflag rollout create app --version 1 --to all --watch
grep payload /var/lib/redflag-agent/artifacts/app/current/app.bin
`

// ownNetwork returns the path of a new network namespace, in which a node can have its usual ports.
func ownNetwork(t *testing.T) string {
	t.Helper()
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	network, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	host, err := network.Host(netlab.Link{})
	require.NoError(t, err)
	return "/run/netns/" + host.NS
}

func TestMakeInstallRunsTheMainJob(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	install := makeInstall(t)
	m := machine{systemdtest.Boot(t, systemdtest.Config{Name: "eu1", Network: ownNetwork(t), Shared: []string{checkout}}), t}
	m.run(install)
	m.run(mainJob)
	require.Equal(t, "/usr/local/lib/systemd/system/redflag-agent.service", m.run("systemctl show --value -p FragmentPath redflag-agent"))
}

func TestMakeInstallStagesBelowDESTDIR(t *testing.T) {
	t.Parallel()
	install, dir := makeInstall(t), t.TempDir()
	require.Contains(t, sh(t, dir, install+`PREFIX=/opt/redflag/ DESTDIR="$PWD/a stage"`), "systemctl link")
	sh(t, filepath.Join(dir, "a stage"), `ls opt/redflag/share/man/man1/redflag.1 etc/redflag/node.yaml.example; opt/redflag/bin/redflag version
grep '^ExecStart=/opt/redflag/bin/redflag node ' opt/redflag/lib/systemd/system/redflag-node.service`)
	require.Contains(t, sh(t, dir, "! "+install+`PREFIX=local DESTDIR="$PWD/"`), "PREFIX must be an absolute path")
}
