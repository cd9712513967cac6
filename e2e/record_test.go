package e2e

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
)

// TestRecordRelease records what REDFLAG_BINARY stores, lists and sends: see docs/release.md.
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
	r.open()
	r.recordRequests(dir)
}

// create founds the cluster, and enrols its agents.
func (r released) create() (nodes, agents []*proc) {
	nodes = []*proc{r.startNode(releasedNodes[0])}
	r.eventually("the first node founds a cluster", func() bool { _, _, err := r.try("nodes"); return err == nil })
	seat := r.run("token", "create", "--kind", "node", "--seats", "2")
	for _, n := range releasedNodes[1:] {
		nodes = append(nodes, r.startNode(n, "--join", releasedNodes[0][2], "--token", seat))
	}
	r.eventually("three nodes vote", func() bool { return strings.Count(r.run("nodes", "--json"), `"voter": true`) == 3 })
	r.run("keys", "init")
	r.run("settings", "set", "poll.idle=2s")
	seat = r.run("token", "create", "--seats", "2", "--label", "site=lab", "--label", "ring=canary")
	for _, id := range []string{"kiosk-1", "kiosk-2"} {
		agents = append(agents, r.startAgent(id, "--token", seat))
	}
	r.eventually("two agents poll", func() bool { return strings.Count(r.run("agents", "--json"), `"last_poll"`) == 2 })
	return nodes, agents
}

// recordData founds a cluster, and stores what users store. Each line of setup.txt is a command of
// the CLI; "> FILE" keeps what it prints.
func recordData(t *testing.T, version string) {
	t.Helper()
	r := newReleased(t, version)
	require.NoError(t, os.MkdirAll(r.path("in"), 0o700))
	require.NoError(t, os.WriteFile(r.path("in", "one.bin"), []byte(strings.Repeat("the first version\n", 5000)), 0o600))
	require.NoError(t, os.WriteFile(r.path("in", "two.bin"), []byte(strings.Repeat("the first version\n", 5000)+"the second"), 0o600))
	require.NoError(t, os.WriteFile(r.path("in", "run.sh"), []byte("#!/bin/sh\necho \"ran $*\"\n"), 0o700))

	running := slices.Concat(r.create())
	commands, err := os.ReadFile(filepath.Join("compat", "setup.txt"))
	require.NoError(t, err)
	for line := range strings.Lines(string(commands)) {
		command, file, kept := strings.Cut(strings.TrimSpace(line), " > ")
		out := r.run(strings.Fields(strings.ReplaceAll(command, "DIR", r.dir))...)
		if kept {
			require.NoError(t, os.WriteFile(r.path(file), []byte(out+"\n"), 0o600))
		}
	}
	r.recordListings()
	folder := os.Getenv(compat.RecordTo)
	require.NoError(t, os.WriteFile(filepath.Join(folder, "metrics.txt"), []byte(strings.Join(r.metrics(), "\n")+"\n"), 0o644))
	for _, p := range slices.Backward(running) {
		p.stop()
	}
	for _, file := range []string{"in", "cache"} {
		require.NoError(t, os.RemoveAll(r.path(file)))
	}
	require.NoError(t, compat.Pack(filepath.Join(folder, "data.tar.xz"), r.dir))
}

// recordListings writes what the version before listed, as today's version lists it.
func (r released) recordListings() {
	require.NoError(r.t, os.MkdirAll(r.path("dump"), 0o700))
	for name := range strings.FieldsSeq(`agents agents-outdated nodes artifacts rollout-list commands settings settings-history
		token-list operator-list audit regions metrics-updates keys-status ca-status pools health version desired
		artifact-app artifact-run agent-kiosk-1 agent-kiosk-2 explain-kiosk-1 explain-kiosk-2`) {
		out, errOut, _ := r.try(append(commandOf(name), "--json")...) // health has an exit code of its own
		require.True(r.t, json.Valid([]byte(out)), "%s: %s%s", name, out, errOut)
		require.NoError(r.t, os.WriteFile(r.path("dump", name+".json"), []byte(out), 0o600))
	}
}

// recordRequests records what the CLI sends to nodes of its own version.
func (r released) recordRequests(dir string) {
	node, err := url.Parse("http://" + releasedNodes[0][3])
	require.NoError(r.t, err)
	recorder := compat.NewRecorder(node)
	proxy := httptest.NewServer(recorder)
	defer proxy.Close()
	r.env = append(r.env, "REDFLAG_SERVER="+proxy.URL)
	require.NoError(r.t, os.MkdirAll(r.path("in"), 0o700))
	require.NoError(r.t, os.WriteFile(r.path("in", "app.bin"), []byte("a third version"), 0o600))
	commands, err := os.ReadFile(filepath.Join("compat", "commands.txt"))
	require.NoError(r.t, err)
	for line := range strings.Lines(string(commands)) {
		line = strings.TrimSpace(line)
		recorder.Next(line)
		if _, errOut, err := r.try(strings.Fields(strings.ReplaceAll(line, "DIR", r.dir))...); err != nil {
			r.t.Logf("redflag %s: %v %.300s", line, err, errOut) // other versions may know it
		}
	}
	require.NoError(r.t, recorder.Save(filepath.Join(dir, "requests.jsonl")))
}
