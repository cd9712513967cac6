//go:build linux

package patching

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// usePodman gives a machine the real Podman, without podman-restart.service. A reboot ends its containers.
func usePodman(t *testing.T, r *harness.PrivateRoot) {
	t.Helper()
	tier.Programs(t, "podman", "conmon", "runc", "busybox")
	path, err := exec.LookPath("podman")
	require.NoError(t, err)
	program, err := os.ReadFile(path)
	require.NoError(t, err)
	r.Write("/usr/local/bin/podman", string(program), 0o755)
	r.Write("/usr/local/bin/runtime", "#!/bin/sh\nexec runc \"$@\"\n", 0o755)
	r.Write("/etc/containers/storage.conf", "[storage]\ndriver = 'vfs'\ngraphroot = '/var/lib/shop'\nrunroot = '/run/shop'\n", 0o644)
	r.Write("/etc/containers/policy.json", `{"default": [{"type": "insecureAcceptAnything"}]}`, 0o644)
	r.Write("/etc/containers/containers.conf", `[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
pids_limit = 0
[engine]
cgroup_manager = "cgroupfs"
lock_type = "file"
runtime = "/usr/local/bin/runtime"
`, 0o644)
	r.Write("/reboot", strings.Replace(rebootBySystemd, "systemctl isolate test.target", "podman stop --all", 1), 0o755)
	r.Must("mkdir -p /image/bin && cp $(command -v busybox) /image/bin && tar -C /image -c . | podman import - shop")
	for name, restart := range map[string]string{"till": "always", "db": "unless-stopped", "old": "unless-stopped", "spare": "always"} {
		r.Must(strings.Replace(runContainer(name, restart, "exec busybox sleep 1d"), "docker", "podman", 1))
	}
	r.Must("podman stop old spare")
}

// TestPodmanAfterAReboot shows that the containers that ran return, and that those which a person has stopped do not.
func TestPodmanAfterAReboot(t *testing.T) {
	t.Parallel()
	const running = "echo $(podman ps --filter status=running --format '{{.Names}}' | sort)"
	t.Run("they return", func(t *testing.T) {
		t.Parallel()
		s := newShop(t)
		usePodman(t, s.canary)
		s.have("app", harness.Deb{Name: "app"})
		s.offer(harness.Deb{Name: "app"})
		s.rollOut("1s", "--reboot", "always")
		s.awaitEnd(api.RolloutDone)
		boot := s.canary.Must("cat /boot-id")
		require.NotEqual(t, "1", boot)
		require.NotContains(t, s.canary.Must("for pid in $(podman inspect --format '{{.State.ConmonPid}}' db till); do cat /proc/$pid/cgroup; done"), "redflag-agent")
		require.Equal(t, "db till", s.canary.Must(running))

		s.canary.Must("podman stop db")
		s.RunJSON(&s.rollout, "agents", "reboot", "--to", "all", "--yes")
		s.awaitEnd(api.RolloutDone)
		require.NotEqual(t, boot, s.canary.Must("cat /boot-id"))
		require.Equal(t, "till", s.canary.Must(running))
	})
	t.Run("an update keeps them from starting", func(t *testing.T) {
		t.Parallel()
		s := newShop(t)
		usePodman(t, s.canary)
		const writeRuntime = "printf '#!/bin/sh\\n%s\\nexec runc \"$@\"\\n' >/usr/local/bin/runtime "
		s.have("runtime", harness.Deb{Name: "runtime", Postinst: writeRuntime + "''"})
		s.offer(harness.Deb{Name: "runtime", Postinst: writeRuntime + `'case "$*" in *create*) exit 1; esac'`})
		s.rollOut("1h", "--reboot", "always")
		s.awaitEnd(api.RolloutHalted)
		require.Regexp(t, "container db, container till(?s).*that has helped", s.command().Failure.Message)
		require.Equal(t, "db till", s.canary.Must(running))
	})
}
