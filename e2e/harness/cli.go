package harness

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/testwait"
)

// DemoScan is in what the demo prints about a scan. One test requires it, so that another can forbid it.
const DemoScan = "pending updates"

// Try runs the CLI as an operator and returns what it printed.
func (m *Mesh) Try(args ...string) (stdout, stderr string, err error) {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), cmp.Or(m.CommandTime, testwait.Patience))
	defer cancel()
	cmd := CommandOn(ctx, m.Operator, m.Bin, args...)
	cmd.Env = append(os.Environ(),
		"REDFLAG_CREDENTIAL="+m.Path("n1", "operator.json"), "REDFLAG_KEYS="+m.Path("keys"), "REDFLAG_PLAIN_KEYS=true",
		"XDG_CACHE_HOME="+m.Path("cache"), "TZ=UTC",
		"GOGC=400") // otherwise a short command spends a third of its time in its first GC
	cmd.Env = append(cmd.Env, m.Env...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err = cmd.Run()
	return out.String(), errOut.String(), err
}

// Run is Try for a command that must succeed. It returns the standard output.
func (m *Mesh) Run(args ...string) string {
	m.T.Helper()
	out, errOut, err := m.Try(args...)
	require.NoError(m.T, err, "redflag %s\n%s%s", strings.Join(args, " "), out, errOut)
	return strings.TrimSpace(out)
}

// Retry repeats a command until it succeeds. what describes what the test is waiting for.
func (m *Mesh) Retry(what string, args ...string) {
	m.T.Helper()
	var problem string
	defer func() {
		if problem != "" {
			m.T.Logf("redflag %s: %s", strings.Join(args, " "), problem)
		}
	}()
	m.Eventually(what, func() bool {
		_, errOut, err := m.Try(args...)
		problem = ""
		if err != nil {
			problem = err.Error() + ": " + errOut
		}
		return err == nil
	})
}

// RunJSON decodes what a command prints. It clears into first: otherwise an omitted field
// would keep its old value inside a reused slice.
func (m *Mesh) RunJSON(into any, args ...string) {
	m.T.Helper()
	reflect.ValueOf(into).Elem().SetZero()
	require.NoError(m.T, json.Unmarshal([]byte(m.Run(append(args, "--json")...)), into))
}

// Sh runs an operator's commands in a shell.
func (m *Mesh) Sh(script string) string {
	m.T.Helper()
	bin := m.Path("bin")
	require.NoError(m.T, os.MkdirAll(bin, 0o700))
	if err := os.Symlink(m.Bin, filepath.Join(bin, "redflag")); err != nil {
		require.ErrorIs(m.T, err, fs.ErrExist)
	}
	ctx, cancel := context.WithTimeout(m.T.Context(), testwait.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euc", script)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"),
		"REDFLAG_CREDENTIAL="+m.Path("n1", "operator.json"), "REDFLAG_KEYS="+m.Path("keys"), "REDFLAG_PLAIN_KEYS=true")
	out, err := cmd.CombinedOutput()
	require.NoError(m.T, err, "%s\n%s", script, out)
	return string(out)
}

// ShBlocks returns the contents of the sh blocks in a document.
func ShBlocks(t *testing.T, file string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(text, -1) {
		blocks = append(blocks, string(m[1]))
	}
	return blocks
}
