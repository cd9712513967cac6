package upgrade

import (
	"encoding/json"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
	"redflag/e2e/harness"
)

// TestRecordRelease records what REDFLAG_BINARY stores, lists and sends: see docs/releasing.md.
func TestRecordRelease(t *testing.T) {
	dir := os.Getenv(compat.RecordTo)
	if dir == "" {
		t.Skip("records a release: make record-release VERSION=1.2.3")
	}
	version := filepath.Base(dir)
	if _, err := os.Stat(filepath.Join(dir, "data.tar.xz")); os.IsNotExist(err) {
		recordData(t, version)
	}
	r := unpackReleased(t, version)
	r.openNodes()
	r.openAgents()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "metrics.txt"), []byte(strings.Join(r.metrics(), "\n")+"\n"), 0o644))
	r.recordRequests(dir)
	r.recordExitCodes(dir)
}

// create bootstraps the cluster, and enrols its agents.
func (r released) create() (nodes, agents []*harness.Proc) {
	nodes = []*harness.Proc{r.startNode(r.nodes[0])}
	r.Retry("the first node founds a cluster", "nodes")
	seat := r.Run("token", "create", "--kind", "node", "--seats", "2")
	for _, n := range r.nodes[1:] {
		nodes = append(nodes, r.startNode(n, "--join", r.nodes[0].mesh, "--token", seat))
	}
	r.Eventually("three nodes vote", func() bool { return strings.Count(r.Run("nodes", "--json"), `"voter": true`) == 3 })
	r.Run("keys", "init")
	r.Run("settings", "set", "poll.idle=2s")
	seat = r.Run("token", "create", "--seats", "2", "--label", "site=lab", "--label", "ring=canary")
	for _, id := range []string{"kiosk-1", "kiosk-2"} {
		agents = append(agents, r.startAgent(id, "--token", seat))
	}
	r.Eventually("two agents poll", func() bool { return strings.Count(r.Run("agents", "--json"), `"last_poll"`) == 2 })
	return nodes, agents
}

// recordedPolicy selects no machine, so that the packages of the recording computer stay out of the data.
const recordedPolicy = `when: second tuesday 06:00-09:00 Europe/Berlin
to: label:site=nowhere
security: true
`

// recordData bootstraps a cluster, and stores typical user data with the commands of setup.txt.
func recordData(t *testing.T, version string) {
	t.Helper()
	r := newReleased(t, version)
	require.NoError(t, os.MkdirAll(r.Path("in"), 0o700))
	require.NoError(t, os.WriteFile(r.Path("in", "one.bin"), []byte(strings.Repeat("the first version\n", 5000)), 0o600))
	require.NoError(t, os.WriteFile(r.Path("in", "two.bin"), []byte(strings.Repeat("the first version\n", 5000)+"the second"), 0o600))
	require.NoError(t, os.WriteFile(r.Path("in", "small.bin"), []byte("small\n"), 0o600))
	require.NoError(t, os.WriteFile(r.Path("in", "new.bin"), []byte("content that no agent has\n"), 0o600))
	require.NoError(t, os.WriteFile(r.Path("in", "run.sh"), []byte("#!/bin/sh\necho \"ran $*\"\n"), 0o700))
	require.NoError(t, os.WriteFile(r.Path("monthly.yaml"), []byte(recordedPolicy), 0o600))

	running := slices.Concat(r.create())
	r.runScript(filepath.Join("..", "compat", "setup.txt"))
	r.recordListings()
	for _, p := range slices.Backward(running) {
		p.Stop()
	}
	resume, err := os.ReadFile(filepath.Join("..", "compat", resumeScript))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(r.Path(resumeScript), resume, 0o600))
	for _, p := range running {
		require.NoError(t, os.Remove(r.Path(p.ID+".log")))
	}
	for _, file := range []string{"in", "cache"} {
		require.NoError(t, os.RemoveAll(r.Path(file)))
	}
	require.NoError(t, compat.Pack(filepath.Join(os.Getenv(compat.RecordTo), "data.tar.xz"), r.Dir))
}

// recordListings records what the version lists, for checkListings.
func (r released) recordListings() {
	require.NoError(r.T, os.MkdirAll(r.Path("dump"), 0o700))
	for _, name := range append(strings.Fields(`agents agents-outdated nodes artifacts rollout-list commands settings settings-history
		token-list operator-list audit regions metrics-updates keys-status ca-status pools health version desired
		artifact-app artifact-run agent-kiosk-1 agent-kiosk-2 explain-kiosk-1 explain-kiosk-2`),
		"events --state resolved", "patches accept", "patches exclude") {
		out, errOut, _ := r.Try(append(commandOf(name), "--json")...) // health has an exit code of its own
		var listing any
		require.NoError(r.T, json.Unmarshal([]byte(out), &listing), "%s: %s%s", name, out, errOut)
		dropProgress(listing, false)
		stored, err := json.MarshalIndent(listing, "", "  ")
		require.NoError(r.T, err)
		require.NoError(r.T, os.WriteFile(r.Path("dump", name+".json"), stored, 0o600))
	}
}

// dropProgress removes the fields of a listing that describe work in progress. They follow the agents' last polls,
// the clock and the free disk space, so they differ when the data is opened again. running says whether v is part
// of a running rollout or command.
func dropProgress(v any, running bool) {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			dropProgress(element, running)
		}
	case map[string]any:
		running = running || v["state"] == "running"
		for name, field := range v {
			if slices.Contains([]string{"progress", "wait", "waiting", "drift"}, name) ||
				running && slices.Contains([]string{"phase", "transfer", "ready", "moved_at"}, name) {
				delete(v, name)
			}
			dropProgress(field, running)
		}
	}
}

// recordRequests records what the CLI sends to nodes of its own version.
func (r released) recordRequests(dir string) {
	node, err := url.Parse("http://" + r.nodes[0].api)
	require.NoError(r.T, err)
	recorder := compat.NewRecorder(node)
	proxy := httptest.NewServer(recorder)
	defer proxy.Close()
	defer func(direct []string) { r.Env = direct }(r.Env)
	r.Env = append(r.Env, "REDFLAG_SERVER="+proxy.URL)
	require.NoError(r.T, os.MkdirAll(r.Path("in"), 0o700))
	require.NoError(r.T, os.WriteFile(r.Path("in", "app.bin"), []byte("a third version"), 0o600))
	commands, err := os.ReadFile(filepath.Join("..", "compat", "commands.txt"))
	require.NoError(r.T, err)
	for line := range strings.Lines(string(commands)) {
		line = strings.TrimSpace(line)
		recorder.Next(line)
		if _, errOut, err := r.Try(strings.Fields(strings.ReplaceAll(line, "DIR", r.Dir))...); err != nil {
			r.T.Logf("redflag %s: %v %.300s", line, err, errOut) // other versions may support the command
		}
	}
	require.NoError(r.T, recorder.Save(filepath.Join(dir, "requests.jsonl")))
}

// recordExitCodes records the CLI's exit code for each line of mistakes.txt.
func (r released) recordExitCodes(dir string) {
	commands, err := os.ReadFile(filepath.Join("..", "compat", "mistakes.txt"))
	require.NoError(r.T, err)
	var codes []byte
	for line := range strings.Lines(string(commands)) {
		code, _ := r.exitCode(strings.TrimSpace(line))
		codes = append(codes, code+" "+line...)
	}
	require.NoError(r.T, os.WriteFile(filepath.Join(dir, "exitcodes.txt"), codes, 0o644))
}
