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
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/tier"
)

// enrolLines creates a token, and returns the lines that the command prints.
func enrolLines(m *harness.Mesh, flags ...string) api.EnrolLines {
	m.T.Helper()
	token, text, err := m.Try(append([]string{"token", "create"}, flags...)...)
	require.NoError(m.T, err, text)
	require.Regexp(m.T, `^rf1\.\S+\n$`, token, "scripts read the bare token")
	lines := regexp.MustCompile(`sh -c .*REDFLAG_TOKEN=.*`).FindAllString(text, -1)
	require.Len(m.T, lines, 2, text)
	return api.EnrolLines{Package: lines[0], Curl: lines[1]}
}

// A machine with the real systemd is enrolled by each of the two lines. At the end it is cleaned
// with the commands of uninstall.md.
func TestOneLineEnrols(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "curl", "systemctl", "dpkg-deb")
	bin := harness.Binary(t)
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, bin, "1.0"))
	lines := enrolLines(r.Mesh, "--seats", "2")
	paste := func(line, id, unit string) {
		require.Contains(t, r.Must(line+" --system --id "+id), "enrolled as "+id)
		r.Eventually(id+" polls", func() bool { return strings.Contains(r.Run("agents", "--select", "agent:"+id), " idle ") })
		require.Contains(t, r.Must("systemctl show --property=FragmentPath redflag-agent"), unit)
		require.NotContains(t, r.Must("cat /etc/redflag/*"), "rf1.")
	}
	refused := func(line, why string) {
		out, err := r.Sh(line)
		require.Error(t, err, out)
		require.Contains(t, out, why)
	}
	refused(lines.Package+" --id other", "agent.yaml has "+r.Agent)
	r.Must("systemctl stop redflag-agent && rm -r /etc/redflag /var/lib/redflag-agent")
	paste(lines.Package, r.Agent+"-package", "/lib/systemd/system/")

	r.Must("dpkg --purge redflag && rm -rf /usr/local/bin/redflag /etc/redflag /var/lib/redflag-agent && systemctl daemon-reload")
	r.Write("/root/other/uname", "#!/bin/sh\ntest $1 = -s && echo Linux || echo s390x\n", 0o755)
	refused("PATH=/root/other:$PATH "+lines.Curl, "has no binary for linux-s390x")
	binary, err := os.ReadFile(bin)
	require.NoError(t, err)
	sum := fmt.Sprintf("%x", sha256.Sum256(binary))
	r.Write("/usr/local/bin/redflag."+sum+".part", "another beginning", 0o644)
	refused(lines.Curl, "the download is damaged")
	r.Write("/usr/local/bin/redflag."+sum+".part", string(binary[:1<<20]), 0o644) // left by an interrupted download
	paste(lines.Curl, r.Agent+"-curl", "/etc/systemd/system/")
	require.Equal(t, sum+"  /usr/local/bin/redflag", r.Must("sha256sum /usr/local/bin/redflag*"))
	require.Contains(t, r.Must(lines.Curl), "enrolled already as "+r.Agent+"-curl")

	r.Must("set -e; sudo() { \"$@\"; }\n" + strings.Join(harness.ShBlocks(t, harness.Repository+"/docs/operations/uninstall.md"), ""))
	require.Empty(t, r.Must("find /etc /usr/local/bin /var/lib -maxdepth 4 -name '*redflag*'"))
	refused(lines.Curl, "no free seat")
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
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(enrolLines(m).Curl, m.First.Runtime.Mesh, middle.Listener.Addr().String()))
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "CURL_CA_BUNDLE=" + otherCA}
		out, err := cmd.CombinedOutput()
		middle.Close()
		require.Error(t, err)
		require.Contains(t, string(out), why)
		require.False(t, learned.Load())
	}
}
