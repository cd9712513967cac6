//go:build linux

package install

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/base/text"
	"redflag/internal/testing/tier"
)

// enrolLines creates a token, and returns the line that the command prints, and the manual's for the package.
func enrolLines(m *harness.Mesh, flags ...string) api.EnrolLines {
	m.T.Helper()
	token, text, err := m.Try(append([]string{"token", "create"}, flags...)...)
	require.NoError(m.T, err, text)
	require.Regexp(m.T, `^rf1\.\S+\n$`, token, "scripts read the bare token")
	line := regexp.MustCompile(`(?ms)^sh -es -- ([^\n]*) <<'END'$.*^END$`).FindStringSubmatch(text)
	require.NotEmpty(m.T, line, text)
	return api.EnrolLines{Curl: line[0], Package: "redflag agent enrol " + line[1] + " --token - <<'END'\n" + token + "END"}
}

// withFlags appends flags to the first line of a command.
func withFlags(command, flags string) string {
	return strings.Replace(command+"\n", "\n", " "+flags+"\n", 1)
}

// inBash returns a script for sh that types a command into bash.
func inBash(command string) string { return "bash <<'TYPED'\n" + command + "\nTYPED" }

// A machine with the real systemd is enrolled by each of the two lines. At the end it is cleaned
// with the command of uninstall.md.
func TestOneLineEnrols(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "curl", "systemctl", "dpkg-deb", "sudo", "gzip")
	bin := harness.Binary(t)
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, bin, "1.0"))
	r.Must("echo 127.0.1.1 " + r.Agent + " >>/etc/hosts") // sudo looks the name up
	lines := enrolLines(r.Mesh, "--seats", "2")
	paste := func(line, id, unit string) {
		out := r.Must("sudo " + withFlags(line, "--system --id "+id))
		require.Contains(t, out, "enrolled as "+id)
		require.Contains(t, out, "may install patches, but not reboot")
		require.NotContains(t, out, text.WarningPrefix, "the line has the checksum of the binary")
		r.Eventually(id+" scans by itself", func() bool { return r.AgentView(id).Inventory != nil })
		r.Eventually(id+" polls", func() bool { return strings.Contains(r.Run("agents", "--select", "agent:"+id), " idle ") })
		require.Contains(t, r.Must("systemctl show --property=FragmentPath redflag-agent"), unit)
		require.NotContains(t, r.Must("cat /etc/redflag/*"), "rf1.")
	}
	refused := func(line, why string) {
		out, err := r.Sh(inBash(line))
		require.Error(t, err, out)
		require.Contains(t, out, why)
	}
	refused(withFlags(lines.Package, "--id other"), "agent.yaml has "+r.Agent)
	refused("redflag agent enrol --token - </dev/null", "standard input has no token")
	refused("redflag agent enrol --token - </dev/zero", "is longer than")
	r.Must("systemctl stop redflag-agent && rm -r /etc/redflag /var/lib/redflag-agent")
	paste(lines.Package, r.Agent+"-package", "/lib/systemd/system/")

	r.Must("dpkg --purge redflag && rm -rf /usr/local/bin/redflag /etc/redflag /var/lib/redflag-agent && systemctl daemon-reload")
	r.Write("/root/other/uname", "#!/bin/sh\ntest $1 = -s && echo Linux || echo s390x\n", 0o755)
	refused("PATH=/root/other:$PATH "+lines.Curl, "has no binary for linux-s390x")
	binary, err := os.ReadFile(bin)
	require.NoError(t, err)
	sum := fmt.Sprintf("%x", sha256.Sum256(binary))
	part := "/usr/local/bin/redflag." + sum + ".gz.part"
	r.Write(part, "another beginning", 0o644)
	refused(lines.Curl, "the download is damaged")
	require.Empty(t, r.Must("find /usr/local/bin -name 'redflag*'"))
	size := r.Must(fmt.Sprintf(`curl -fsSk -H 'Authorization: Bearer %s' -o %s -w '%%{size_download}' https://%s/v1/enrol/binaries/linux-%s/gzip`,
		regexp.MustCompile(`rf1\.\S+`).FindString(lines.Package), part, r.First.Runtime.Mesh, runtime.GOARCH))
	compressed, err := strconv.Atoi(size)
	require.NoError(t, err)
	require.Less(t, compressed, len(binary)*3/5)
	r.Must("truncate --size 1M " + part) // left by an interrupted download
	r.Write("/etc/sudoers.d/red-hat", "Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin\n", 0o440)
	paste(lines.Curl, r.Agent+"-curl", "/etc/systemd/system/")
	require.Contains(t, r.Must("sudo redflag agent status"), r.Agent+"-curl")
	require.Equal(t, sum+"  /usr/local/bin/redflag", r.Must("sha256sum /usr/local/bin/redflag*"))
	require.Contains(t, r.Must(lines.Curl), "enrolled already as "+r.Agent+"-curl")

	r.Must("set -e; sudo() { \"$@\"; }\n" + strings.Join(harness.ShBlocks(t, harness.Repository+"/docs/operations/uninstall.md"), ""))
	require.Empty(t, r.Must("find /etc /usr/bin /usr/local/bin /var/lib -maxdepth 4 -name '*redflag*'"))
	refused(lines.Curl, "no uses left")
}

// A wiped canary takes its own place again, under another host name. Later it leaves RedFlag for good.
func TestMachineIsReplacedAndRemoved(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "curl", "systemctl", "dpkg-deb", "sudo", "gzip")
	const aptOff = "/etc/apt/apt.conf.d/99no-unattended"
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, harness.Binary(t), "1.0"))
	till := r.Agent + "-till"
	wipe := func() { r.Must("systemctl stop redflag-agent && rm -r /etc/redflag /var/lib/redflag-agent") }
	wipe()
	r.Must(withFlags(enrolLines(r.Mesh).Package, "--id "+till))
	r.Run("agents", "label", till, "ring=first")
	r.Run("settings", "set", "maintenance.windows=daily 02:00-05:00 UTC", "--agent", till)
	before := r.AgentView(till)
	wipe()

	out := r.Must(enrolLines(r.Mesh, "--replaces", till, "--no-auto-updates").Package)
	require.Contains(t, out, "enrolled as "+till)
	r.Eventually("the new machine scans", func() bool { return r.AgentView(till).Inventory != nil })
	after := r.AgentView(till)
	require.NotEqual(t, before.KeyID, after.KeyID)
	require.Equal(t, "first", after.Labels["ring"])
	require.Contains(t, r.Run("settings", "--agent", till), "daily 02:00-05:00 UTC")

	r.Must("test -f " + aptOff + " && redflag agent packages enable")
	r.Write("/var/lib/redflag-agent/artifacts/till/versions/1/till.bin", "the shop's program", 0o755)
	_, err := r.Sh("echo no | redflag agent uninstall")
	require.Error(t, err)
	r.Must("systemctl is-active redflag-agent")
	out = r.Must("echo yes | redflag agent uninstall")
	require.Contains(t, out, "unless a new machine has taken this one's place, run on your computer: redflag agents revoke "+till)
	r.Must("! test -e " + aptOff + " && ! dpkg --status redflag && ! systemctl is-active redflag-agent")
	require.Equal(t, "/var/lib/redflag-agent", r.Must("find /etc /usr/bin /usr/lib /usr/local/bin /var/lib -maxdepth 3 -name '*redflag*'"))
	require.Equal(t, "./artifacts/till/versions/1/till.bin", r.Must("cd /var/lib/redflag-agent && find . ! -type d"))
}

// Another server at the node's address neither gets the token nor has its script run, even though the machine
// trusts its certificate, as it would trust that of a company's proxy.
func TestEnrolmentLineRefusesAnotherServer(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "curl")
	m, other := harness.SharedNode(t), harness.NewMesh(t)
	other.Found()
	certificate, err := tls.LoadX509KeyPair(other.Path("n1", "identity", "cert.pem"), other.Path("n1", "identity", "key.pem"))
	require.NoError(t, err)
	otherCA := other.Path("n1", "identity", "ca.pem")
	for ca, why := range map[string]string{otherCA: "ca: FAILED", m.Path("n1", "identity", "ca.pem"): "curl: (60)"} {
		var learned atomic.Bool
		middle := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/enrol/ca" || r.Header.Get("Authorization") != "" {
				learned.Store(true)
			}
			http.ServeFile(w, r, ca)
		}))
		middle.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
		middle.Config.ErrorLog = log.New(io.Discard, "", 0)
		middle.StartTLS()
		line := strings.Replace(enrolLines(m).Curl, "redflag agent enrol --help", "false", 1) // this computer may have the package
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line, m.First.Runtime.Mesh, middle.Listener.Addr().String()))
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "CURL_CA_BUNDLE=" + otherCA}
		out, err := cmd.CombinedOutput()
		middle.Close()
		require.Error(t, err)
		require.Contains(t, string(out), why)
		require.False(t, learned.Load())
	}
}
