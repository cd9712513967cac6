//go:build linux

package patching

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// shop is a node with a package source, and machines with the real systemd, in a network of their own.
type shop struct {
	*harness.Mesh

	t        *testing.T
	network  *netlab.Switch
	source   harness.PatchSource
	agentDeb string
	canary   *harness.PrivateRoot
	machines []*harness.PrivateRoot
	rollout  harness.Rollout
}

// rebootBySystemd ends all that is not enabled, and "boots" the newest kernel. Without an enabled service, it ends itself too.
const rebootBySystemd = `#!/bin/sh
systemctl stop redflag-agent
cat /proc/sys/kernel/random/uuid >/boot-id
ls /boot | sed -n 's/^vmlinuz-//p' | sort -V | tail -1 >/osrelease
systemctl isolate test.target
systemctl start redflag-agent
`

// newShop returns a shop with only its canary.
func newShop(t *testing.T) *shop {
	t.Helper()
	harness.NeedPrivateRoots(t)
	tier.Programs(t, "systemctl")
	network, err := harness.NewLab(t).Switch(nil, netlab.Link{})
	require.NoError(t, err)
	server, err := network.Host(netlab.Link{})
	require.NoError(t, err)
	s := &shop{Mesh: harness.NewMesh(t), t: t, network: network, agentDeb: harness.AgentPackage(t, harness.Binary(t), "1.0")}
	s.Host, s.Operator = server, server
	s.FoundBy(s.Node("n1", "eu", "--mesh-listen", server.IP+":7420"))
	s.canary = s.boot("canary")
	s.source = harness.NewPatchSourceOn(t, s.canary, harness.Listen(t, server, server.IP+":0"))
	s.Run("agents", "label", "canary", "ring=canary")
	return s
}

func (s *shop) boot(name string) *harness.PrivateRoot {
	s.t.Helper()
	host, err := s.network.Host(netlab.Link{})
	require.NoError(s.t, err)
	r := harness.BootPrivateRootOf(s.Mesh, systemdtest.Config{Name: name, Network: "/run/netns/" + host.NS, Containers: true}, s.agentDeb,
		"allow-reboot: true", "boot-id-file: /boot-id", "reboot-command: systemd-run --property=IgnoreOnIsolate=yes /reboot")
	r.Write("/reboot", rebootBySystemd, 0o755)
	r.Must("rm -rf /boot/* /usr/sbin/policy-rc.d /usr/local/bin/podman; echo 1 >/boot-id; systemctl enable redflag-agent")
	s.machines = append(s.machines, r)
	return r
}

// daemon returns a package with a service that it enables and restarts, as Debian's do. run is the service's script.
func daemon(name, run string) harness.Deb {
	return harness.Deb{
		Name: name,
		Files: map[string]string{
			"usr/lib/" + name + "/run":                    run + "\n",
			"usr/lib/systemd/system/" + name + ".service": unitFile("ExecStart=/bin/sh /usr/lib/" + name + "/run"),
		},
		Postinst: "systemctl daemon-reload; systemctl enable " + name + "; systemctl restart " + name,
		Prerm:    "test $1 != remove || systemctl disable --now " + name,
		Postrm:   "systemctl daemon-reload",
	}
}

func unitFile(service string) string {
	return "[Service]\n" + service + "\n[Install]\nWantedBy=test.target\n"
}

// addUnit returns the script with which an administrator writes a service.
func addUnit(name, service string) string {
	return "cat >/etc/systemd/system/" + name + ".service <<'END'\n" + unitFile(service) + "END\nsystemctl daemon-reload\n"
}

// useDocker starts the real engine. Its containers are started by the program /usr/local/bin/runtime, which a package can replace.
func useDocker(t *testing.T, r *harness.PrivateRoot) {
	t.Helper()
	tier.Programs(t, "docker", "dockerd", "containerd", "containerd-shim-runc-v2", "runc", "busybox")
	r.Write("/usr/local/bin/runtime", "#!/bin/sh\nexec runc \"$@\"\n", 0o755)
	r.Write("/etc/docker/daemon.json", `{"iptables": false, "bridge": "none", "storage-driver": "vfs", "shutdown-timeout": 1,
"default-runtime": "packaged", "runtimes": {"packaged": {"path": "/usr/local/bin/runtime"}}}`, 0o644)
	r.Must("set -e\n" + addUnit("docker", "Type=notify\nExecStart=/usr/bin/env dockerd\nDelegate=yes\nKillMode=process") + `systemctl enable --now docker
mkdir -p /image/bin; cp $(command -v busybox) /image/bin; tar -C /image -c . | docker import - shop`)
}

// runContainer returns the script that starts a container.
func runContainer(name, restart, script string) string {
	return "docker run --detach --network none --stop-timeout 0 --name " + name + " --restart " + restart + " shop /bin/busybox sh -c '" + script + "'\n"
}

// have installs version 1.0 of packages on all machines. Those after the first named are only offered.
func (s *shop) have(install string, packages ...harness.Deb) {
	s.t.Helper()
	s.source.Release("1.0", packages...)
	for _, r := range s.machines {
		s.source.Use(r)
		r.Must("apt-get -q update && apt-get -qy install " + install)
	}
}

// offer adds version 2.0 of packages to the source.
func (s *shop) offer(packages ...harness.Deb) {
	s.t.Helper()
	s.source.Release("2.0", packages...)
	for _, r := range s.machines {
		r.Must("apt-get -q update")
		r.Scan()
	}
}

// rollOut approves all updates, and starts their rollout with a soak. It returns the preview.
func (s *shop) rollOut(soak string, flags ...string) string {
	s.t.Helper()
	preview := s.canary.Approve("1", append([]string{"--to", "all", "--check-within", "6s"}, flags...)...)
	s.RunJSON(&s.rollout, "rollout", "create", "patches", "--version", "1", "--to", "all", "--wave", "label:ring=canary", "--soak", soak, "--no-retry")
	return preview
}

// await waits until the rollout is as wanted, and returns it.
func (s *shop) await(what string, wanted func(*api.Rollout) bool) (r api.Rollout) {
	s.t.Helper()
	s.Eventually(what, func() bool {
		r = api.Rollout{}
		s.RunJSON(&r, "rollout", "show", s.rollout.ID)
		return wanted(&r)
	})
	return r
}

func (s *shop) awaitSoak() {
	s.t.Helper()
	r := s.await("the checks end", func(r *api.Rollout) bool { return r.Soaking > 0 || r.State != api.RolloutRunning })
	require.Equal(s.t, 1, r.Soaking, s.Run("commands", "show", s.rollout.ID+":canary"))
}

// awaitEnd waits until the rollout neither installs nor watches, and requires a state.
func (s *shop) awaitEnd(want api.RolloutState) api.Rollout {
	s.t.Helper()
	r := s.await("the rollout ends", func(r *api.Rollout) bool { return !r.GoesOn() })
	require.Equal(s.t, want, r.State, s.Run("rollout", "show", s.rollout.ID)+s.Run("commands", "show", s.rollout.ID+":canary"))
	return r
}

// awaitProblem waits until the rollout gives a reason why the canary has failed its soak.
func (s *shop) awaitProblem(want string) {
	s.t.Helper()
	s.await("the canary reports: "+want, func(r *api.Rollout) bool {
		return len(r.Concerns) > 0 && quotedLines.ReplaceAllString(r.Concerns[0].Problem, "; the machine") == want
	})
}

// quotedLines matches the lines of a service between a problem and the outcome of its repair.
var quotedLines = regexp.MustCompile(`; last lines of .*?; the machine`)

func (s *shop) command() harness.Command { return s.CommandOf(s.rollout, "canary") }

// version returns the version of an installed package, or "".
func version(r *harness.PrivateRoot, name string) string {
	v, _ := strings.CutSuffix(r.Dpkg(name), " install ok installed")
	return v
}

func isActive(r *harness.PrivateRoot, unit string) bool {
	_, err := r.Sh("systemctl is-active " + unit)
	return err == nil
}
