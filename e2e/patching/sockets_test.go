//go:build linux

package patching

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// sshClient succeeds if the machine's sshd answers.
const sshClient = "ssh-keyscan -t ed25519 127.0.0.1 | grep ssh-ed25519"

// socketUnit returns a socket that starts with the machine.
func socketUnit(socket string) string {
	return "[Socket]\n" + socket + "\n[Install]\nWantedBy=test.target\n"
}

// sshServer returns the real sshd behind a socket, as Ubuntu has it. An update leaves it idle.
func sshServer(config string) harness.Deb {
	const sshd = "/usr/bin/env sh -c 'exec $$(command -v sshd) -f /usr/share/ssh/config "
	return harness.Deb{
		Name: "ssh",
		Files: map[string]string{
			"usr/share/ssh/config":              "HostKey /etc/host-key\n" + config + "\n",
			"usr/lib/systemd/system/ssh.socket": socketUnit("ListenStream=22"),
			"usr/lib/systemd/system/ssh.service": "[Service]\nExecStartPre=" + sshd + "-t'\nExecStart=" + sshd + "-D'\n" +
				"Type=notify\nKillMode=process\nRestart=on-failure\nRestartPreventExitStatus=255\nRuntimeDirectory=sshd\n",
		},
		Postinst: `id sshd || useradd --system sshd
test -e /etc/host-key || ssh-keygen -q -t ed25519 -N '' -f /etc/host-key
systemctl daemon-reload; systemctl stop ssh.service; systemctl enable --now ssh.socket`,
	}
}

// TestSocketActivatedSSH shows that an update which takes remote login away halts at the canary, although no client has tried it.
func TestSocketActivatedSSH(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "sshd", "ssh-keygen", "ssh-keyscan")
	withoutSocket := sshServer("")
	withoutSocket.Postinst = "systemctl disable --now ssh.socket ssh.service"
	for name, c := range map[string]struct {
		before, down string
		update       harness.Deb
		hasOther     bool
	}{
		"an update kills it":            {before: sshClient, update: sshServer("NoSuchOption yes"), down: "ssh.service", hasOther: true},
		"an update kills it while idle": {before: "true", update: sshServer("NoSuchOption yes"), down: "ssh.service"},
		"an update loses its socket":    {before: "true", update: withoutSocket, down: "ssh.service, ssh.socket"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			if c.hasOther {
				s.boot("other")
			}
			s.have("ssh", sshServer(""))
			s.canary.Must(c.before)
			s.offer(c.update)
			s.rollOut("1h", "--reboot", "never")
			s.awaitEnd(api.RolloutHalted)
			got := s.command()
			s.canary.WantState("rolled_back", got)
			require.Regexp(t, "since the install: "+c.down+"(?s).*the machine has undone the set, and that has helped", got.Failure.Message)
			for _, r := range s.machines {
				require.Equal(t, "1.0", version(r, "ssh"))
				r.Must(sshClient)
			}
			if c.hasOther {
				s.canary.WantState("pending", s.CommandOf(s.rollout, "other"))
			}
		})
	}
	t.Run("it only goes idle", func(t *testing.T) {
		t.Parallel()
		sshGoesIdle(t)
	})
}

// sshGoesIdle reboots too. Beside sshd, one service has never worked, and a client makes an instance of another fail.
func sshGoesIdle(t *testing.T) {
	t.Helper()
	s := newShop(t)
	s.have("ssh", sshServer(""))
	s.canary.Write("/etc/systemd/system/broken.socket", socketUnit("ListenStream=23"), 0o644)
	s.canary.Write("/etc/systemd/system/picky.socket", socketUnit("ListenStream=24\nAccept=yes"), 0o644)
	s.canary.Must(addUnit("broken", "ExecStart=/bin/false") + addUnit("picky@", "ExecStart=/bin/false") + "systemctl enable --now broken.socket picky.socket && " + sshClient)
	update := sshServer("")
	update.Postinst += "\nbash -c 'cat </dev/tcp/127.0.0.1/24'; systemctl daemon-reload; systemctl --failed | grep picky@ >/picky-has-failed"
	s.offer(update)
	s.rollOut("3s", "--reboot", "always")
	s.awaitEnd(api.RolloutDone)
	require.Equal(t, "2.0", version(s.canary, "ssh"))
	require.NotEqual(t, "1", s.canary.Must("cat /boot-id"))
	require.NotRegexp(t, "rollout_|services_ended", s.Run("events", "--json"))
	require.False(t, isActive(s.canary, "ssh.service"), "the agent leaves it idle")
	s.canary.Must("test -s /picky-has-failed && systemctl is-active broken.socket && " + sshClient)
}
