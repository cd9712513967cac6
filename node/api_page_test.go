package node

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// examplesOfAPIPage returns the code blocks of one language.
func examplesOfAPIPage(t *testing.T, language string) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../docs/operations/api.md")
	require.NoError(t, err)
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(page, -1) {
		blocks = append(blocks, string(match[1]))
	}
	require.NotEmpty(t, blocks)
	return blocks
}

func TestExamplesOfTheAPIPageListMachines(t *testing.T) {
	tier.CI(t, "builds a program, and needs curl and jq")
	t.Parallel()
	program := filepath.Join(t.TempDir(), "list")
	require.NoError(t, os.WriteFile(program+".go", []byte(examplesOfAPIPage(t, "go")[0]), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, program+".go").CombinedOutput()
	require.NoError(t, err, "%s", out)

	listeners := []string{"127.0.0.1:0", "0.0.0.0:0"} // without and with TLS
	scripts := examplesOfAPIPage(t, "sh")
	require.Len(t, scripts, len(listeners))
	for i, listen := range listeners {
		r := startWith(t, func(c *Config) { c.APIListen = listen })
		dir := r.node.cfg.DataDir
		r.operator, err = api.LoadClient(filepath.Join(dir, "operator.json"))
		require.NoError(t, err)
		server, err := url.Parse(r.operator.Server())
		require.NoError(t, err)
		require.Equal(t, "127.0.0.1", server.Hostname())
		_, err = r.enrol("till-1", r.token(agentToken))
		require.NoError(t, err)
		viewer := r.create(api.CreateOperatorRequest{ID: "curl", Role: api.OperatorViewer, Token: true, TTL: api.Duration(time.Hour)})

		require.Contains(t, scripts[i], "127.0.0.1:7421")
		for _, script := range []string{strings.ReplaceAll(scripts[i], "7421", server.Port()), program} {
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
			cmd.Dir = dir
			cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TOKEN=" + viewer.Key.APIToken()}
			out, err = cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Contains(t, string(out), "till-1")
		}
	}
}
