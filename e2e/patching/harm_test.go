//go:build linux

package patching

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// situation is something that happens around an update. A harm has a test of its own. The harmless ones all happen on one
// machine with one set: each has scripts for the moments at which it does something.
type situation struct {
	name string
	harm func(*testing.T)

	before, duringInstall, duringSoak, afterSoak string
	// old and updated are packages of the set.
	old, updated []harness.Deb
	// happened succeeds at the end only if the situation has really come about.
	happened string
}

var situations = []situation{
	{name: "the container runtime leaves all containers stopped", harm: runtimeStopsContainers},
	{name: "the clean-up finds the serving PHP unneeded", harm: cleanUpMeetsServingPHP},
	{name: "a reboot would end a service that is not enabled", harm: rebootWouldEndService},
	{name: "a reboot would wait for a passphrase", harm: rebootWouldAskForPassphrase},
	{name: "a service dies in the soak, after the window has closed", harm: serviceDiesInTheSoak},
	{name: "a person stops a service in the soak", harm: serviceIsStoppedInTheSoak},
	{name: "a service dies, and its old version is lost", harm: oldVersionIsLost},
	{name: "a service dies on a machine with rpm", harm: serviceDiesWithRPM},
	{name: "dnf succeeds without an initramfs", harm: initramfsIsNotBuilt},
	{name: "a rollback would restore a revoked boot loader", harm: loaderStaysWithRPM},
	{name: "a package fails that needs its exact sibling", harm: packageWithSiblingFails},
	{name: "a clone lacks the disk of GRUB", harm: cloneLacksTheDiskOfGRUB},
	{name: "a vendor's file has a wrong hash", harm: vendorFilesAreWrong},

	{
		name:   "a one-shot and a transient unit fail",
		before: addUnit("once", "Type=oneshot\nExecStart=/bin/false"), duringInstall: "systemctl start once; systemd-run --unit=first false", duringSoak: "systemd-run --unit=second false",
		happened: "systemctl is-failed once && systemctl is-failed first && systemctl is-failed second",
	},
	{
		name: "a worker recycles itself",
		before: addUnit("worker", "ExecStart=/bin/sh -c 'test ! -e /run/slow || sleep 2'\nRestart=always\n[Unit]\nStartLimitIntervalSec=0") +
			"systemctl enable --now worker; until test $(systemctl show --value -p NRestarts worker) -ge 3; do sleep 0.1; done; touch /run/slow",
		happened: "test $(systemctl show --value -p NRestarts worker) -ge 10",
	},
	{
		name: "a job and a container end by themselves",
		before: addUnit("job", "ExecStart=/bin/sh -c 'until test -e /run/done; do sleep 0.2; done'") + "systemctl start job\n" +
			runContainer("import", "no", "trap \"exit 1\" USR1; while busybox sleep 0.2; do :; done") + runContainer("export", "on-failure", "trap \"exit 0\" USR1; while busybox sleep 0.2; do :; done"),
		duringInstall: "docker kill --signal USR1 import", duringSoak: "touch /run/done; docker kill --signal USR1 export",
		happened: "! systemctl is-active job && ! docker ps | grep -E 'import|export'",
	},
	{
		name: "Compose replaces its containers",
		before: `echo '{"services": {"web": {"image": "shop", "restart": "always", "network_mode": "none", "stop_grace_period": "0s", "command": "/bin/busybox sleep 1d"}}}' >/compose.yaml
docker compose -f /compose.yaml -p till up --detach; docker ps --quiet --filter name=till >/run/first-id`,
		duringInstall: "docker compose -f /compose.yaml -p till up --detach --force-recreate",
		duringSoak:    "docker compose -f /compose.yaml -p till up --no-start --force-recreate; sleep 8; docker compose -f /compose.yaml -p till start",
		happened:      "docker ps --quiet --filter name=till | grep -vf /run/first-id",
	},
	{
		name:   "a person stops a service before the install, and one after the soak",
		before: addUnit("early", "ExecStart=/bin/sleep 1d") + addUnit("late", "ExecStart=/bin/sleep 1d") + "systemctl enable --now early late; systemctl stop early", afterSoak: "systemctl stop late",
		happened: "! systemctl is-active early && ! systemctl is-active late",
	},
	{
		name: "a package renames its unit",
		old:  []harness.Deb{daemon("print", "exec sleep 1d")},
		updated: []harness.Deb{{
			Name: "print", Files: map[string]string{"usr/lib/systemd/system/printd.service": unitFile("ExecStart=/bin/sleep 1d")},
			Preinst: "systemctl disable --now print", Postinst: "systemctl daemon-reload; systemctl enable --now printd",
		}},
		happened: "systemctl is-active printd && ! systemctl cat print",
	},
	{
		name:          "the link is down for 20 s",
		duringInstall: "ip link set eth0 down; systemd-run sh -c 'sleep 20; ip link set eth0 up; touch /run/link-was-down'",
		happened:      "test -e /run/link-was-down",
	},
}

// TestHarm shows that an update which harms a machine is noticed, or its harm prevented, and that what only looks like harm
// stops nothing.
func TestHarm(t *testing.T) {
	t.Parallel()
	var harmless []situation
	for _, c := range situations {
		if c.harm == nil {
			harmless = append(harmless, c)
		}
	}
	t.Run("harmless", func(t *testing.T) {
		t.Parallel()
		passesWith(t, harmless)
	})
	for _, c := range situations {
		if c.harm != nil {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				c.harm(t)
			})
		}
	}
}

func passesWith(t *testing.T, all []situation) {
	t.Helper()
	s := newShop(t)
	useDocker(t, s.canary)
	if _, err := s.canary.Sh("docker compose version"); err != nil {
		tier.Missing(t, "this test needs Docker Compose")
	}
	run := func(script func(situation) string) {
		for _, c := range all {
			s.canary.Must("set -e\n" + script(c))
		}
	}
	old, updated, install := []harness.Deb{{Name: "app"}}, []harness.Deb{{Name: "app", Postinst: "PATH=$PATH:/usr/local/bin\n"}}, "app"
	for _, c := range all {
		updated[0].Postinst += c.duringInstall + "\n"
		old, updated = append(old, c.old...), append(updated, c.updated...)
		for _, d := range c.old {
			install += " " + d.Name
		}
	}
	s.have(install, old...)
	run(func(c situation) string { return c.before })
	s.offer(updated...)
	s.rollOut("15s", "--reboot", "never")
	s.awaitSoak()
	run(func(c situation) string { return c.duringSoak })
	s.awaitEnd(api.RolloutDone)
	run(func(c situation) string { return c.afterSoak })
	s.canary.Scan() // by now the agent has had its say
	require.Equal(t, "2.0", version(s.canary, "app"))
	require.NotRegexp(t, "rollout_|reboot_deferred", s.Run("events", "--json"))
	for _, c := range all {
		out, err := s.canary.Sh(c.happened)
		assert.NoError(t, err, "%s: %s", c.name, out)
	}
}

func runtimeStopsContainers(t *testing.T) {
	t.Helper()
	s := newShop(t)
	other := s.boot("other")
	for _, r := range s.machines {
		useDocker(t, r)
		r.Must(runContainer("till", "always", "exec busybox sleep 1d") + runContainer("db", "unless-stopped", "echo db is ready; exec busybox sleep 1d"))
	}
	const writeRuntime = "printf '#!/bin/sh\\n%s\\n' >/usr/local/bin/runtime "
	s.have("runtime", harness.Deb{Name: "runtime", Postinst: writeRuntime + `'exec runc "$@"'`}) // it restarts nothing, as runc does not
	s.offer(harness.Deb{Name: "runtime", Postinst: "systemctl stop docker; " + writeRuntime + "'exit 1'; systemctl start docker"})
	s.rollOut("1h")
	s.awaitEnd(api.RolloutHalted)
	got := s.command()
	s.canary.WantState("rolled_back", got)
	require.Contains(t, got.Failure.Message, "container db, container till;")
	require.Contains(t, got.Failure.Message, "last lines of container db:\ndb is ready")
	require.Contains(t, got.Failure.Message, "; the machine has undone the set, and that has helped")
	for _, r := range s.machines {
		require.Equal(t, "1.0", version(r, "runtime"))
		require.Equal(t, "db\ntill", r.Must("docker ps --filter status=running --format '{{.Names}}' | sort"))
	}
	other.WantState("pending", s.CommandOf(s.rollout, other.Agent))
}

func cleanUpMeetsServingPHP(t *testing.T) {
	t.Helper()
	s := newShop(t)
	// The server is a script, so only its unit shows that it runs. Only its process shows that the program of the extension does.
	server := daemon("php8.3-fpm", "/usr/bin/php8.3-worker 1d")
	server.Depends = "php8.3-common"
	extension := harness.Deb{Name: "php8.3-worker", Files: map[string]string{"usr/bin/php8.3-worker": s.canary.Read("usr/bin/sleep")}, Postinst: "chmod +x /usr/bin/php8.3-worker"}
	s.have("php-fpm", server, extension, harness.Deb{Name: "php8.3-common"}, harness.Deb{Name: "php8.3-doc"},
		harness.Deb{Name: "php-fpm", Depends: "php8.3-fpm, php8.3-worker, php8.3-doc"})
	s.canary.Must("systemctl restart php8.3-fpm")
	s.offer(daemon("php8.4-fpm", "exec sleep 1d"), harness.Deb{Name: "php-fpm", Depends: "php8.4-fpm"})
	var unused []string
	for _, c := range s.canary.Preview("1", "--to", "all").DryRun.Answers[0].Result.Unused {
		unused = append(unused, c.Name)
	}
	require.ElementsMatch(t, []string{"php8.3-doc", "php8.3-worker"}, unused, "which programs run is known only after the install")
	s.rollOut("1s")
	s.awaitEnd(api.RolloutDone)
	require.True(t, isActive(s.canary, "php8.3-fpm"))
	require.Equal(t, "php8.3-common php8.3-fpm php8.3-worker", s.canary.Must("echo $(dpkg --get-selections 'php8.3*' | grep -v deinstall | cut -f1)"))
	require.Regexp(t, "because they are in use: .*php8.3-fpm", s.command().Log.Stdout)
}

// kernel returns Debian's pair of packages for a kernel.
func kernel(release string) []harness.Deb {
	image := harness.Deb{Name: "linux-image-" + release, Files: map[string]string{"boot/vmlinuz-" + release: "kernel", "usr/lib/modules/" + release + "/kernel/module": ""}}
	return []harness.Deb{image, {Name: "linux-image-amd64", Depends: image.Name}}
}

func serviceDiesInTheSoak(t *testing.T) {
	t.Helper()
	const old, updated = "6.1.0-1-amd64", "6.1.0-2-amd64"
	s := newShop(t)
	s.canary.Must("echo " + old + " >/osrelease; mount --bind /osrelease /proc/sys/kernel/osrelease; systemctl restart redflag-agent")
	web := daemon("web", "exec /bin/sh /usr/share/libweb/serve")
	library := func(serve string) harness.Deb { // it restarts nothing, so only the agent can start the service again
		return harness.Deb{Name: "libweb", Files: map[string]string{"usr/share/libweb/serve": serve}}
	}
	web.Depends = "libweb"
	good := library("exec sleep 1d")
	good.Postinst = "test ! -e /run/customer || systemctl kill --signal KILL redflag-agent" // in the middle of the repair
	s.have("web linux-image-amd64", append(kernel(old), web, good)...)
	s.offer(append(kernel(updated), library("until test -e /run/customer; do sleep 0.2; done; exit 1"))...)
	s.canary.Must("echo 'systemctl restart web' >>/reboot")
	s.rollOut("1h")
	s.awaitSoak()
	require.Equal(t, updated, s.canary.Must("cat /osrelease"))

	s.Run("settings", "set", "maintenance.windows="+closedWindow())
	s.canary.Scan() // the agent has the setting
	s.canary.Must("touch /run/customer")
	s.awaitEnd(api.RolloutHalted)
	s.awaitProblem("services have stopped: web.service; the machine has undone the set except for its kernel, " +
		"for which it reboots in the next maintenance window, and that has helped: what had died runs again")
	require.Equal(t, []any{"1.0", "2.0", updated, true},
		[]any{version(s.canary, "libweb"), version(s.canary, "linux-image-"+updated), s.canary.Must("cat /osrelease"), isActive(s.canary, "web")})

	s.Run("settings", "set", "maintenance.windows=daily 00:00-24:00")
	s.awaitProblem("services have stopped: web.service; the machine has undone the set, and that has helped: what had died runs again")
	require.Regexp(t, "it failed on canary: services have stopped: web.service.*; the machine has undone the set, and", s.Run("rollout", "show", s.rollout.ID))
	require.Equal(t, old, s.canary.Must("cat /osrelease"))
	require.NoFileExists(t, s.canary.Path("boot/vmlinuz-"+updated))
}

// closedWindow returns a maintenance window that is half a day away.
func closedWindow() string {
	opens := time.Now().UTC().Add(12 * time.Hour)
	return "daily " + opens.Format("15:04") + "-" + opens.Add(time.Hour).Format("15:04") + " UTC"
}

func serviceIsStoppedInTheSoak(t *testing.T) {
	t.Helper()
	s := newShop(t)
	s.canary.Must("systemctl start systemd-journald")
	s.have("web", daemon("web", "exec sleep 1d"))
	s.offer(daemon("web", "echo serving; exec sleep 1d"))
	s.rollOut("1h")
	s.awaitSoak()
	s.canary.Must("systemctl stop web")
	require.Equal(t, "services have stopped: web.service; last lines of web.service: serving", s.awaitEnd(api.RolloutHalted).Concerns[0].Problem)
	require.Equal(t, "2.0", version(s.canary, "web"))
	require.False(t, isActive(s.canary, "web"))
}

func oldVersionIsLost(t *testing.T) {
	t.Helper()
	s := newShop(t)
	s.canary.Must("systemctl start systemd-journald")
	tooLargeToSave := daemon("web", "exec sleep 1d")
	tooLargeToSave.Fields = "Installed-Size: 2000000000\n"
	s.source.Release("1.0", harness.Deb{Name: "tool"})
	s.have("tool")
	tooLargeToSave.Version = "1.0"
	s.canary.InstallByHand(s.canary.Pack(tooLargeToSave))
	s.offer(daemon("web", "echo no paper; exit 1"), harness.Deb{Name: "tool"})
	s.rollOut("1h")
	s.awaitEnd(api.RolloutHalted)
	got := s.command()
	s.canary.WantState("failed", got)
	require.Contains(t, got.Failure.Message, "web.service; the machine has not undone the set, because it cannot restore all old versions")
	require.Contains(t, got.Failure.Message, "last lines of web.service:\nno paper")
	require.Regexp(t, "next: .*redflag rollout rollback", s.Run("commands", "show", api.CommandID(s.rollout.ID, "canary")))
	require.Equal(t, "2.0", version(s.canary, "tool"))
}
