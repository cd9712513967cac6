package release

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/testing/tier"
)

// dynamicUsers gives the installed units the users and directories that they had in 1.2.0.
const dynamicUsers = `cd /usr/lib/systemd/system
sed -Ei '/^(User|ExecStartPre|ReadWritePaths|TemporaryFileSystem|BindPaths)=/d; s/ redflag-users.service//' redflag-node.service redflag-patches.service
sed -i 's/^UMask=.*/&\nDynamicUser=yes\nStateDirectory=%N\nStateDirectoryMode=0700/' redflag-node.service redflag-patches.service
echo CacheDirectory=%N >>redflag-patches.service
systemctl daemon-reload`

const nodeAndTimer = `cd; export REDFLAG_PLAIN_KEYS=true
redflag node install-service --mesh-advertise 127.0.0.1 | redflag keys init --credential -
redflag keys new timer --keys timer
redflag keys delegate patches --patch-sets-only --public-key timer/keys/timer.pub
redflag operator create timer --role operator --out timer/operator.json
cp .config/redflag/keys/*.json timer/
mv timer /var/lib/redflag-patches
printf 'when: daily 02:00-05:00 UTC\nsecurity: true\n' >/etc/redflag/policies/nightly.yaml`

// runTimer succeeds if a run reads its keys and logs in. It then finds no machine to patch.
const runTimer = `: >` + systemdtest.Log + `
systemctl start redflag-patches || grep 'no agent matches' ` + systemdtest.Log

func TestNodeAndTimerHaveTheirOwnUsers(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	dist := harness.Dist(t)
	install := "dpkg --install " + dist + "/*_$(dpkg --print-architecture).deb"
	for name, c := range map[string]struct{ system, before, data string }{
		"a new server":                {"", "true", "/var/lib/redflag-node"},
		"an upgrade":                  {"", dynamicUsers, "/var/lib/private/redflag-node"},
		"an upgrade with systemd 257": {"trixie", dynamicUsers, "/var/lib/private/redflag-node"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := systemdtest.Config{Name: "eu1", Network: ownNetwork(t), Shared: []string{dist}}
			if c.system != "" {
				config.System = harness.System(t, c.system)
			}
			m := machine{systemdtest.Boot(t, config), t}
			m.run("systemd-tmpfiles --create --prefix /var/lib/private --prefix /var/cache/private") // as a boot does
			for _, script := range []string{install, c.before, nodeAndTimer, runTimer, install, runTimer, "systemctl restart redflag-node"} {
				m.run(script)
			}
			m.run("timeout 60 sh -c 'until redflag nodes | grep leader; do sleep 0.2; done'")
			m.run(runTimer)

			owners := func(dir string) string { return m.run("find " + dir + "/ -printf '%u:%g\\n' | sort -u") }
			require.Equal(t, "redflag-server:redflag-server", owners("/var/lib/redflag-node"))
			require.Equal(t, "redflag-timer:redflag-timer", owners("/var/lib/redflag-patches"))
			require.Equal(t, "redflag-timer:redflag-timer", owners("/var/cache/redflag-patches"))
			require.Equal(t, c.data, m.run("realpath /var/lib/redflag-node"))
			require.Equal(t, "700\n700\n700", m.run("stat -L -c %a /var/lib/private /var/lib/redflag-node /var/lib/redflag-patches"))
		})
	}
}
