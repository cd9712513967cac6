package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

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
	if _, err := os.Stat(filepath.Join(dir, compat.Stopped)); os.IsNotExist(err) {
		recordStopped(t, version)
	}
	if _, err := os.Stat(filepath.Join(dir, compat.Killed)); os.IsNotExist(err) {
		recordKilled(t, version)
	}
	if _, err := os.Stat(filepath.Join(dir, "requests.jsonl")); os.IsNotExist(err) && version == compat.Newest {
		recordPrograms(t, version, dir)
	}
}

// recordPrograms records what programs get from a version.
func recordPrograms(t *testing.T, version, dir string) {
	t.Helper()
	r := unpackReleased(t, version, compat.Stopped)
	r.startNodes()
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
	r.awaitPolls(len(agents))
	return nodes, agents
}

// recordedPolicy selects no machine, so that the packages of the recording computer stay out of the data.
const recordedPolicy = `when: second tuesday 06:00-09:00 Europe/Berlin
to: label:site=nowhere
security: true
`

// inputs has the files that the scripts publish, by their names in DIR/in.
var inputs = map[string]string{
	"one.bin":        strings.Repeat("the first version\n", 5000),
	"two.bin":        strings.Repeat("the first version\n", 5000) + "the second",
	"small.bin":      "small\n",
	"new.bin":        "content that no agent has\n",
	"run.sh":         "#!/bin/sh\necho \"ran $*\"\n",
	"openssl-1.json": `{"packages": [{"name": "openssl", "arch": "all", "version": "2"}], "removals": ["one"]}`,
	"openssl-2.json": `{"packages": [{"name": "openssl", "arch": "all", "version": "2"}], "removals": ["two"]}`,
	"bash.json":      `{"packages": [{"name": "bash", "arch": "all", "version": "2"}]}`,
}

func (r released) writeInputs() {
	require.NoError(r.T, os.MkdirAll(r.Path("in"), 0o700))
	for name, content := range inputs {
		require.NoError(r.T, os.WriteFile(r.Path("in", name), []byte(content), 0o700))
	}
}

// recordStopped bootstraps a cluster, stores typical user data with the commands of setup.txt, and stops it cleanly.
func recordStopped(t *testing.T, version string) {
	t.Helper()
	r := newReleased(t, version)
	r.writeInputs()
	require.NoError(t, os.WriteFile(r.Path("monthly.yaml"), []byte(recordedPolicy), 0o600))
	running := slices.Concat(r.create())
	r.runScript(compatFile("setup.txt"))
	r.recordListings()
	for _, p := range slices.Backward(running) {
		p.Stop()
	}
	r.copyFiles(compatFile(resumeScript), r.Dir)
	r.pack(compat.Stopped, t.TempDir())
}

// recordKilled starts the cluster that recordStopped has left, runs the commands of killed.txt, and kills all processes.
func recordKilled(t *testing.T, version string) {
	t.Helper()
	r := unpackReleased(t, version, compat.Stopped)
	earlier := r.copyFor(t)
	r.writeInputs()
	nodes := r.startNodes()
	agents := r.openAgents()
	for _, line := range scriptLines(t, compatFile("killed.txt")) {
		switch words := strings.Fields(line); words[0] {
		case "restart":
			for _, n := range slices.Backward(nodes) {
				n.Stop()
			}
			for _, n := range nodes {
				n.Start()
			}
			r.awaitNodes()
		case "enrol":
			token := strings.TrimSpace(string(harness.Must(os.ReadFile(r.Path(words[2])))))
			agents = append(agents, r.startAgent(words[1], "--token", token))
			r.awaitPolls(len(agents))
		default:
			r.runLine(line)
		}
	}
	r.awaitRest()
	r.recordListings()
	for _, p := range slices.Backward(slices.Concat(nodes, agents)) {
		p.Kill()
	}
	r.pack(compat.Killed, earlier.Dir)
}

// awaitRest waits until no command has changed for several polls, so that the listings show the state in which the nodes end.
func (r released) awaitRest() {
	var states []struct{ ID, State string }
	last, since := "", time.Now()
	r.Eventually("the commands come to rest", func() bool {
		r.RunJSON(&states, "commands")
		if now := fmt.Sprint(states); now != last {
			last, since = now, time.Now()
		}
		return time.Since(since) > 6*time.Second
	})
}

// pack writes an archive of the release with what has changed since the directory earlier.
func (r released) pack(archive, earlier string) {
	for _, file := range append(harness.Must(filepath.Glob(r.Path("*.log"))), r.Path("in"), r.Path("cache")) {
		require.NoError(r.T, os.RemoveAll(file))
	}
	require.NoError(r.T, compat.Pack(filepath.Join(os.Getenv(compat.RecordTo), archive), earlier, r.Dir))
}

// recordListings records what the version lists, for checkListings.
func (r released) recordListings() {
	require.NoError(r.T, os.RemoveAll(r.Path("dump")))
	require.NoError(r.T, os.MkdirAll(r.Path("dump"), 0o700))
	for _, name := range append(strings.Fields(`agents agents-outdated nodes artifacts rollout-list commands settings settings-history
		token-list operator-list audit regions metrics-updates keys-status ca-status pools health version desired
		artifact-app artifact-run agent-kiosk-1 agent-kiosk-2 explain-kiosk-1 explain-kiosk-2`),
		"events --state resolved", "patches accept", "patches exclude") {
		out, errOut, err := r.Try(append(commandOf(name), "--json")...)
		if err != nil && name != "health" && r.version != compat.Newest { // health has an exit code of its own
			r.T.Logf("this release does not list %s: %.200s", name, errOut)
			continue
		}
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
	commands, err := os.ReadFile(compatFile("commands.txt"))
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
	commands, err := os.ReadFile(compatFile("mistakes.txt"))
	require.NoError(r.T, err)
	var codes []byte
	for line := range strings.Lines(string(commands)) {
		code, _ := r.exitCode(strings.TrimSpace(line))
		codes = append(codes, code+" "+line...)
	}
	require.NoError(r.T, os.WriteFile(filepath.Join(dir, "exitcodes.txt"), codes, 0o644))
}
