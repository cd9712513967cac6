package manual

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// fetchOpenSSL downloads the two newest versions of libssl3 from this machine's sources, and prints a CVE that only the newer names.
const fetchOpenSSL = `set -e
set -- $(apt-cache madison libssl3 | awk '{ print $3 }' | uniq)
for age in new old; do
  apt-get -qq download "libssl3=$1"
  shift
  mv libssl3_*.deb libssl3-$age.deb
  dpkg-deb --extract libssl3-$age.deb $age
  zcat $age/usr/share/doc/libssl3/changelog.Debian.gz | grep -oE 'CVE-[0-9]+-[0-9]+' | sort -u >$age.cves
done
comm -13 old.cves new.cves | tail -1`

// oldMappings lists the processes that have a library of OpenSSL mapped whose file was replaced.
const oldMappings = `{ grep -lsE 'lib(crypto|ssl)\.so.*\(deleted\)' /proc/[0-9]*/maps || true; }`

// rebootInPlace stands in for a reboot, which would end the container: systemd starts anew, and so does every service.
const rebootInPlace = `#!/bin/sh
systemctl stop redflag-agent
grep -E 'libcrypto\.so.*\(deleted\)' /proc/$(systemctl show --value --property MainPID login)/maps >/sshd-before-reboot
systemctl daemon-reexec
systemctl list-units --type service --state running --plain --no-legend | awk '$1 !~ /^run-/ { print $1 }' | xargs systemctl restart
cat /proc/sys/kernel/random/uuid >/boot-id
systemctl start redflag-agent`

// TestOneCommandFixesOpenSSL has the fleet of the tutorial, with the real sshd and Debian's real packages.
func TestOneCommandFixesOpenSSL(t *testing.T) {
	if os.Getenv("REDFLAG_MANUAL") == "" {
		t.Skip("make test-manual runs this test")
	}
	tier.Release(t, "sets up a fleet, and downloads two versions of OpenSSL")
	t.Parallel()
	download := exec.CommandContext(t.Context(), "sh", "-c", fetchOpenSSL)
	download.Dir = t.TempDir()
	download.Stderr = os.Stderr
	cve := strings.TrimSpace(string(harness.Must(download.Output())))
	require.NotEmpty(t, cve, "the newer libssl3 fixes no CVE")

	r := newReader(t, newManual(t))
	s, you := fleetWithOpenSSL(r, filepath.Join(download.Dir, "libssl3-old.deb"))
	old := s.other.version("libssl3")
	you.await("redflag status", "^All is well")
	s.source.fetch("www/pool", filepath.Join(download.Dir, "libssl3-new.deb"))
	s.source.run("sh distribution.sh")
	require.Contains(t, you.run("redflag patches --cve "+cve), "No scanned machine is missing", "the last scan is older than the fix")

	exposed := func(m *machine) bool {
		return m.quietly("dpkg-query --show --showformat='${Version}' libssl3") == old || m.quietly(oldMappings) != ""
	}
	you.run("{ redflag patches fix " + cve + " --now --yes; echo $? >fix.code; } >fix.out 2>&1 &")
	you.await("cat fix.out", `^till-2 +missing`)
	looks := 0
	for start := time.Now(); you.quietly("cat fix.code 2>/dev/null || true") == ""; looks++ {
		require.Less(t, time.Since(start), 3*r.patience, you.quietly("cat fix.out"))
		// A machine that is exposed after a view was read was exposed before, too.
		green := greenViews(you)
		otherHasBegun := s.other.quietly("dpkg-query --show --showformat='${Version}' libssl3") != old
		if exposed(s.canary) {
			require.False(t, otherHasBegun, "the canary goes first")
			require.Empty(t, green["till-1"])
		}
		if exposed(s.other) {
			require.Empty(t, green["till-2"])
		}
	}
	t.Logf("the views were read %d times", looks)
	require.Regexp(t, `(?s)till-1 +running +up to date.*till-2 +running +up to date.*is running on 2 machines\.\n0$`, you.run("cat fix.out fix.code"))
	for _, till := range []*machine{s.canary, s.other} {
		require.False(t, exposed(till), till.name)
		till.run("test -s /sshd-before-reboot; dpkg --verify libssl3; grep -m1 libcrypto /proc/$(systemctl show --value --property MainPID login)/maps")
		you.run("ssh " + till.name + ".example.org true")
	}
	you.await("redflag status", "^All is well")

	t.Log("a fix that was installed by hand gets its reboot")
	s.other.run("apt-get -qq update; apt-get -qq reinstall libssl3")
	require.True(t, exposed(s.other))
	require.Regexp(t, `(?s)till-2 +installed, not running.*Reboot till-2,.*is running on 1 machine`, you.run("redflag patches fix openssl --now --yes"))
	require.False(t, exposed(s.other))
}

// fleetWithOpenSSL follows the tutorial with machines that lack no update. Their window is closed.
func fleetWithOpenSSL(r *reader, deb string) (s shop, you *machine) {
	r.needs("apt-ftparchive", "gpg", "busybox")
	s = shop{source: r.bareMachine("deb"), server: r.bareMachine("eu1"), canary: r.bareMachine("till-1"), other: r.bareMachine("till-2")}
	s.source.fetch(".", "testdata/distribution.sh")
	s.source.run("sh distribution.sh libc6=2.36-9")
	s.source.fetch("www/pool", deb)
	s.source.run("sh distribution.sh; busybox httpd -h www")
	tills := []*machine{s.canary, s.other}
	for _, till := range tills {
		till.installFromSource("libssl3")
	}
	you = s.laptop(r)
	enrol := startsTheCluster(you).take()
	for _, till := range tills {
		you.run(strings.Replace(enrol, "till-1", till.name, 1))
		till.write("/reboot", rebootInPlace)
		till.run(`printf 'boot-id-file: /boot-id\nreboot-command: systemd-run sh /reboot\n' >>/etc/redflag/agent.yaml; sh /reboot`)
	}
	you.await("redflag mirror origins", "^deb.example.org")
	you.run("redflag patches setup --yes --sources deb.example.org," + s.source.ip + " --canary till-1 --soak 5s --window '" + closedDay() + " 02:00-05:00' --mail you@example.org --smtp " + mailRelay)
	you.run("sudo systemctl start redflag-patches")
	return s, you
}

// greenViews returns for each till the views that call it all right.
func greenViews(you *machine) map[string][]string {
	var agents []api.Agent
	require.NoError(you.t, json.Unmarshal([]byte(you.quietly("redflag agents --json")), &agents))
	allIsWell := strings.Contains(you.quietly("redflag status"), "All is well")
	green := map[string][]string{}
	for _, a := range agents {
		require.NotNil(you.t, a.Condition)
		var compliance api.Compliance
		require.NoError(you.t, json.Unmarshal([]byte(you.quietly("redflag compliance --json --select agent:"+a.ID)), &compliance))
		views := map[string]bool{"agents": a.Condition.Code == api.ConditionUpToDate, "status": allIsWell, "compliance": compliance.Total.Percent() > 0}
		for view, isGreen := range views {
			if isGreen {
				green[a.ID] = append(green[a.ID], view)
			}
		}
	}
	return green
}

// quietly is run for a command that is repeated too often to be logged.
func (m *machine) quietly(commands string) string {
	m.t.Helper()
	output, ok := m.try(commands)
	require.True(m.t, ok, "%s$ %s\n%s", m.name, commands, output)
	return output
}
