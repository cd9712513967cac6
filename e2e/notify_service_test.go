//go:build linux

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/packaging"
)

// TestNotifyService runs the packaged unit under a real systemd. Its sendmail needs what that of
// Postfix needs: a setgid program that writes to /var/spool.
func TestNotifyService(t *testing.T) {
	t.Parallel()
	bin, err := buildOnce()
	require.NoError(t, err)
	r := bootPrivateRoot(t, agentPackage(t, bin, "1.0"))
	unit, err := packaging.Unit(packaging.NotifyUnit, "/usr/bin/redflag")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(r.path("etc/systemd/system/"+packaging.NotifyUnit), []byte(unit), 0o644))
	r.run("operator", "create", "notify-"+r.agent, "--role", "viewer", "--out", r.path("root/notify.json"))
	r.must(`set -e
install -o daemon -m 400 /root/notify.json /etc/redflag/notify.json
printf 'credential: /etc/redflag/notify.json\nmail: [root]\ninterval: 1s\n' > /etc/redflag/notify.yaml
install -d -g mail -m 770 /var/spool/drop
install -g mail -m 2755 /usr/bin/tee /usr/sbin/drop
rm -f /usr/sbin/sendmail
printf '#!/bin/sh\nexec /usr/sbin/drop -a /var/spool/drop/mails\n' > /usr/sbin/sendmail
chmod 755 /usr/sbin/sendmail
systemctl daemon-reload
systemctl start redflag-notify`)
	r.publish(r.payload("broken"), "notified", "1", "--check", "command:false", "--check-within", "1s")
	r.rollOut("notified", "1")
	r.eventually("the mail arrives", func() bool { return strings.Contains(r.read("var/spool/drop/mails"), "(install notified 1)") })
	require.Contains(t, r.must("systemctl stop redflag-notify; systemctl show --property=Result redflag-notify"), "success")
}
