//go:build linux

package e2e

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
)

// enrolLines creates a token, and returns the lines that the command prints.
func (m *mesh) enrolLines(flags ...string) api.EnrolLines {
	m.t.Helper()
	token, text, err := m.try(append([]string{"token", "create"}, flags...)...)
	require.NoError(m.t, err, text)
	require.Regexp(m.t, `^rf1\.\S+\n$`, token, "scripts read the bare token")
	lines := regexp.MustCompile(`REDFLAG_TOKEN=.*`).FindAllString(text, -1)
	require.Len(m.t, lines, 2, text)
	return api.EnrolLines{Package: lines[0], Curl: lines[1]}
}

// A machine with the real systemd is enrolled by each of the two lines. At the end it is cleaned
// with the commands of uninstall.md.
func TestOneLineEnrols(t *testing.T) {
	t.Parallel()
	needTools(t, "curl", "systemctl", "dpkg-deb")
	bin, err := buildOnce()
	require.NoError(t, err)
	r := bootPrivateRoot(t, agentPackage(t, bin, "1.0"))
	lines := r.enrolLines("--seats", "2")
	paste := func(line, id, unit string) {
		require.Contains(t, r.must(line+" --system --id "+id), "enrolled as "+id)
		r.eventually(id+" polls", func() bool { return strings.Contains(r.run("agents", "--select", "agent:"+id), " idle ") })
		require.Contains(t, r.must("systemctl show --property=FragmentPath redflag-agent"), unit)
		require.NotContains(t, r.must("cat /etc/redflag/*"), "rf1.")
	}
	refused := func(line, why string) {
		out, err := r.sh(line)
		require.Error(t, err, out)
		require.Contains(t, out, why)
	}
	refused(lines.Package+" --id other", "agent.yaml has "+r.agent)
	r.must("systemctl stop redflag-agent && rm -r /etc/redflag /var/lib/redflag-agent")
	paste(lines.Package, r.agent+"-package", "/lib/systemd/system/")

	r.must("dpkg --purge redflag && rm -rf /usr/local/bin/redflag /etc/redflag /var/lib/redflag-agent && systemctl daemon-reload")
	r.write("/root/other/uname", "#!/bin/sh\ntest $1 = -s && echo Linux || echo s390x\n", 0o755)
	refused("PATH=/root/other:$PATH "+lines.Curl, "has no binary for linux-s390x")
	binary, err := os.ReadFile(bin)
	require.NoError(t, err)
	sum := fmt.Sprintf("%x", sha256.Sum256(binary))
	r.write("/usr/local/bin/redflag."+sum+".part", "another beginning", 0o644)
	refused(lines.Curl, "the download is damaged")
	r.write("/usr/local/bin/redflag."+sum+".part", string(binary[:1<<20]), 0o644) // the link has failed
	paste(lines.Curl, r.agent+"-curl", "/etc/systemd/system/")
	require.Equal(t, sum+"  /usr/local/bin/redflag", r.must("sha256sum /usr/local/bin/redflag*"))
	require.Contains(t, r.must(lines.Curl), "enrolled already as "+r.agent+"-curl")

	r.must("set -e; sudo() { \"$@\"; }\n" + strings.Join(shBlocks(t, "../docs/operations/uninstall.md"), ""))
	require.Empty(t, r.must("find /etc /usr/local/bin /var/lib -maxdepth 4 -name '*redflag*'"))
	refused(lines.Curl, "no free seat")
}

// Another server at the node's address gets neither the token nor a script run, although the machine
// trusts its certificate, as it does that of a company's proxy.
func TestEnrolmentLineRefusesAnotherServer(t *testing.T) {
	t.Parallel()
	needTools(t, "curl")
	m, other := sharedNode(t), newMesh(t)
	other.found()
	certificate, err := tls.LoadX509KeyPair(other.path("n1", "identity", "cert.pem"), other.path("n1", "identity", "key.pem"))
	require.NoError(t, err)
	otherCA := other.path("n1", "identity", "ca.pem")
	for ca, why := range map[string]string{otherCA: "ca: FAILED", m.path("n1", "identity", "ca.pem"): "curl: (60)"} {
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
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(m.enrolLines().Curl, m.first.runtime.Mesh, middle.Listener.Addr().String()))
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "CURL_CA_BUNDLE=" + otherCA}
		out, err := cmd.CombinedOutput()
		middle.Close()
		require.Error(t, err)
		require.Contains(t, string(out), why)
		require.False(t, learned.Load())
	}
}
