//go:build linux

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
)

// controls would clear a terminal, and reverse the text after it.
const controls = "\x1b[2J\u009b2J\u202e"

// planted is a cluster that gets a secret at each door. Each secret is "hunter2" and the name of its door.
type planted struct {
	*harness.Mesh
	open, closed string            // the address of a web server, and one where nothing listens
	arrived      sync.Map          // the passwords that the server has received
	seen         map[string]string // all outputs, by their source
}

func secretURL(door, addr string) string {
	return fmt.Sprintf("http://hunter2user:hunter2%s@%s/%[1]s?key=hunter2%[1]s", door, addr)
}

// try runs a command that may fail, and records what it prints.
func (p *planted) try(args ...string) string {
	stdout, stderr, _ := p.Try(args...)
	p.seen[strings.Join(args, " ")] += stdout + stderr
	return stdout + stderr
}

func (p *planted) write(name, text string) string {
	require.NoError(p.T, os.WriteFile(p.Path(name), []byte(text), 0o600))
	return p.Path(name)
}

func TestSecretsStaySecret(t *testing.T) {
	t.Parallel()
	p := &planted{Mesh: harness.NewMesh(t), closed: testport.Addr(t), seen: map[string]string{}}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodConnect {
			r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
			w.WriteHeader(http.StatusForbidden)
		}
		_, password, _ := r.BasicAuth()
		p.arrived.Store(password, true)
		fmt.Fprint(w, "ok")
	}))
	t.Cleanup(web.Close)
	p.open = web.Listener.Addr().String()

	token, agent := p.startMembers()
	command := p.failHealthChecks()
	p.useAddresses()
	p.usePassphrases()
	p.collect(command, agent)

	for _, password := range []string{"hunter2check", "hunter2alerts", "hunter2#/%proxy"} {
		_, ok := p.arrived.Load(password)
		require.True(t, ok, "%s has not reached its server", password)
	}
	leak := regexp.MustCompile(".{0,200}(hunter2|[\x1b\u009b\u202e]|" + strings.Split(token, ".")[2] + ").{0,40}")
	for source, text := range p.seen {
		if found := leak.FindString(text); found != "" {
			t.Errorf("%q shows %q", source, found)
		}
	}
}

// startMembers plants the secrets of proxies, of a collector, and of the enrolment.
func (p *planted) startMembers() (token string, agent *harness.Proc) {
	p.Env = []string{`HTTPS_PROXY=http://CORP\hunter2:hunter2#/%proxy@` + p.open, "HTTP_PROXY=http://ops:hunter2nohost", "http_proxy=", "NO_PROXY=", "no_proxy="}
	p.FoundBy(p.Node("n1", "eu", "--debug", "--otlp-headers", p.write("headers", "\ufeffAuthorization: Bearer hunter2otlp\r\n")))
	p.Run("settings", "set", "otlp.endpoint=http://"+p.closed, "mirror.origins=127.0.0.1")
	token = p.Run("token", "create", "--seats", "2")
	env := p.Env
	p.Env = append([]string{"REDFLAG_TOKEN=\ufeff" + token + "\r"}, env...)
	// Unlike 127.0.0.1, this spelling of the local host goes to the proxy first.
	node := strings.Replace(p.First.Runtime.Mesh, "127.0.0.1", "0.0.0.0", 1)
	agent = p.Start("a1", "agent", "--debug", "--id", "a1", "--region", "eu", "--node", node, "--data-dir", p.Path("a1"), "--swarm-listen", "127.0.0.1:0")
	p.Env = env
	p.AwaitIdle(1)
	require.Contains(p.T, p.Log("a1"), "HTTP_PROXY is not the URL of a proxy")
	p.try("agent", "--token", token, "--token", token+"x", "--help")
	return token, agent
}

// failHealthChecks plants secrets in checks and in their output, and returns the command that has failed.
func (p *planted) failHealthChecks() string {
	require.Contains(p.T, p.try("publish", p.write("app.bin", "1"), "--name", "app", "--version", "1", "--check-within", "1s",
		"--check", "http:"+secretURL("check", p.open), "--check", "http:"+secretURL("check", p.closed),
		"--check", "command:PASSWORD=hunter2variable false", "--check", "command:false -phunter2argument",
		"--check", "command:echo '"+controls+" "+secretURL("output", p.closed)+"'; false"), "can read it in the signed metadata")
	command := p.Finish("rollout", "create", "app", "--version", "1", "--to", "all").ID + ":a1"
	require.Contains(p.T, p.try("commands", "show", command), "http://"+p.closed+"/output")
	p.Eventually("the node has the agent's log", func() bool { return strings.Contains(p.try("logs"), "health gate failed") })
	return command
}

// useAddresses plants a secret in each other command that takes an address.
func (p *planted) useAddresses() {
	for _, addr := range []string{p.open, p.closed} {
		p.try("notify", "--test", "--state-dir", p.Path("notify"), "--alertmanager", secretURL("alerts", addr))
	}
	p.try("notify", "--test", "--mail", "ops@example.org", "--smtp", "smtp://me%40example.org:hunter2smtp@"+p.closed)
	p.try("mirror", "fetch", secretURL(strings.Repeat("long", 150), p.open)) // the audit log cuts it within the password
	p.try("mirror", "fetch", secretURL("fetch", p.open))
	p.try("notify", "--test", "--state-dir", p.Path("notify"), "--exec", "echo '"+secretURL("exec", p.closed)+"'; false")
	p.try("settings", "set", "otlp.endpoint="+secretURL("setting", p.closed))
	p.try("publish", p.Path("app.bin"), "--name", "app", "--version", "2", "--check", secretURL("mistake", p.closed))
	p.try("nodes", "--server", "x"+secretURL("server", p.closed))
	p.try("mirror", "fetch", "last"+controls)
	p.Eventually("the audit log is complete", func() bool { return strings.Contains(p.try("audit"), p.open+"/fetch") })
}

// usePassphrases plants passphrases in files and in the environment, for a backup and for a signing key.
func (p *planted) usePassphrases() {
	backup, env := p.Path("backup"), p.Env
	defer func() { p.Env = env }()
	p.try("backup", backup, "--data-dir", p.Path("n1"), "--passphrase-file", p.write("saved", "\ufeffhunter2backup\r\n"))
	require.Contains(p.T, p.try("backup", "verify", backup, "--passphrase-file", p.write("wrong", "hunter2wrong")), "passphrase does not open")
	require.Contains(p.T, p.try("keys", "new", "second", "--plain-keys=false", "--passphrase-file", p.write("spaced", "hunter2key ")), "part of the passphrase")
	p.Env = append([]string{"REDFLAG_PASSPHRASE=hunter2backup"}, env...)
	stdout, stderr, err := p.Try("backup", "verify", backup)
	require.NoError(p.T, err, "the passphrase as typed: %s", stderr)
	p.seen["backup verify"] = stdout + stderr
}

// collect records listings, reports, logs and command lines.
func (p *planted) collect(command string, agent *harness.Proc) {
	rollout, _, _ := strings.Cut(command, ":")
	for _, listing := range []string{
		"agents", "agents show a1", "artifacts", "audit", "commands", "commands show " + command, "events", "logs", "mirror",
		"rollout show " + rollout, "settings", "token list",
	} {
		p.seen[listing] += p.Run(strings.Fields(listing)...) + p.Run(strings.Fields(listing+" --json")...)
	}
	p.try("health", "--all")
	p.seen["audit --csv"] = p.Run("audit", "--csv")
	p.Run("report", "--dir", p.Path("reports"))
	files := harness.Must(filepath.Glob(p.Path("reports", "*")))
	for _, member := range []*harness.Proc{p.First, agent} {
		files = append(files, p.Path(member.ID+".log"), fmt.Sprintf("/proc/%d/cmdline", member.Cmd.Process.Pid))
	}
	for _, file := range files {
		p.seen[file] = string(harness.Must(os.ReadFile(file)))
	}
}
