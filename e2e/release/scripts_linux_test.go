package release

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// idleNotifier starts the notifier's unit with a program that needs no cluster.
const idleNotifier = `touch /etc/redflag/notify.yaml
mkdir -p /etc/systemd/system/redflag-notify.service.d
printf '[Service]\nExecStart=\nExecStart=/bin/sleep infinity\n' >/etc/systemd/system/redflag-notify.service.d/idle.conf
systemctl daemon-reload
systemctl enable --now redflag-notify`

func TestServicesOutlastAnUpgradeAndAReinstall(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	dist := harness.Dist(t)
	m := machine{systemdtest.Boot(t, systemdtest.Config{Name: "till", Shared: []string{dist}}), t}
	install := "dpkg --install " + dist + "/*_$(dpkg --print-architecture).deb"
	startsNotifier := func(script string) {
		const show = "systemctl show --value --property MainPID redflag-notify"
		before := m.run(show)
		m.run(script)
		require.Eventually(t, func() bool {
			pid, err := m.try(show)
			return err == nil && pid != before && pid != "0"
		}, testwait.Patience, 100*time.Millisecond, script)
	}
	m.run(install)
	startsNotifier(idleNotifier)
	startsNotifier(install)

	const action = "/etc/dnf/libdnf5-plugins/actions.d/redflag.actions"
	m.run("install -D /dev/null " + action + "; cp /bin/false /usr/bin/redflag") // a damaged binary cannot clean up
	m.run("dpkg --remove redflag; test ! -e " + action + "; ! systemctl is-active redflag-notify")
	startsNotifier(install)
	require.Equal(t, "enabled\ndisabled", m.run("systemctl is-enabled redflag-notify redflag-node"))

	m.run("dpkg --purge redflag; " + install + "; ! systemctl is-enabled redflag-notify")
}
