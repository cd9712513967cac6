//go:build linux

package monitoring

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/packaging"
)

// TestNotifyService runs the packaged unit under a real systemd. Like Postfix, its sendmail
// needs a setgid program that writes to /var/spool.
func TestNotifyService(t *testing.T) {
	t.Parallel()
	bin := harness.Binary(t)
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, bin, "1.0"))
	unit, err := packaging.Unit(packaging.NotifyUnit, "/usr/bin/redflag")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(r.Path("etc/systemd/system/"+packaging.NotifyUnit), []byte(unit), 0o644))
	r.Run("operator", "create", "notify-"+r.Agent, "--role", "viewer", "--out", r.Path("root/notify.json"))
	r.Must(`set -e
install -o daemon -m 400 /root/notify.json /etc/redflag/notify.json
printf 'credential: /etc/redflag/notify.json\nmail: [root]\ninterval: 1s\n' > /etc/redflag/notify.yaml
install -d -g mail -m 770 /var/spool/drop
install -g mail -m 2755 /usr/bin/tee /usr/sbin/drop
rm -f /usr/sbin/sendmail
printf '#!/bin/sh\nexec /usr/sbin/drop -a /var/spool/drop/mails\n' > /usr/sbin/sendmail
chmod 755 /usr/sbin/sendmail
systemctl daemon-reload
systemctl start redflag-notify`)
	r.Publish(r.Payload("broken"), "notified", "1", "--check", "command:false", "--check-within", "1s")
	r.RollOut("notified", "1")
	r.Eventually("the mail arrives", func() bool { return strings.Contains(r.Read("var/spool/drop/mails"), "(install notified 1)") })
	require.Contains(t, r.Must("systemctl stop redflag-notify; systemctl show --property=Result redflag-notify"), "success")
}
