package upgrade

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/trust"
)

// released is a cluster of three nodes and two agents whose data a released version has stored.
type released struct {
	*harness.Mesh
	version string
	nodes   []node
}

// node has the addresses at which a node listens.
type node struct{ id, region, mesh, api string }

// recordedNodes are part of the data, so only one recording can be open at a time.
var recordedNodes = []node{
	{"eu1", "eu-west", "127.0.0.1:28010", "127.0.0.1:28011"},
	{"us1", "us-east", "127.0.0.1:28020", "127.0.0.1:28021"},
	{"ap1", "ap-south", "127.0.0.1:28030", "127.0.0.1:28031"},
}

// passphrase protects the signing keys in the data.
const passphrase = "only-to-try-it"

// newReleased returns a cluster that has no data yet.
func newReleased(t *testing.T, version string) released {
	t.Helper()
	m := harness.NewMesh(t)
	m.Env = []string{"REDFLAG_CREDENTIAL=" + m.Path("eu1", "operator.json"), "REDFLAG_PLAIN_KEYS=false", "REDFLAG_PASSPHRASE=" + passphrase}
	return released{m, version, slices.Clone(recordedNodes)}
}

func unpackReleased(t *testing.T, version string) released {
	t.Helper()
	r := newReleased(t, version)
	require.NoError(t, compat.Unpack(filepath.Join("..", "compat", "versions", version, "data.tar.xz"), r.Dir))
	return r
}

// returnToRecording makes all processes run as if on the machine of the recording, an hour after it,
// and returns how far their clock is ahead of this machine's.
func (r released) returnToRecording() time.Duration {
	var agent api.Agent
	require.NoError(r.T, harness.ReadJSON(r.Path("dump", "agent-kiosk-1.json"), &agent))
	shift := time.Until(agent.EnrolledAt.Add(time.Hour))
	var err error
	r.Bin, err = compat.BuildAsRecorded(r.T.Context(), r.T.TempDir(), shift, agent.Machine)
	require.NoError(r.T, err)
	return shift
}

func (r released) startNode(n node, extra ...string) *harness.Proc {
	return r.Start(n.id, append([]string{
		"node", "--id", n.id, "--region", n.region, "--data-dir", r.Path(n.id), "--mesh-listen", n.mesh, "--api-listen", n.api,
	}, extra...)...)
}

func (r released) startAgent(id string, extra ...string) *harness.Proc {
	return r.Start(id, append([]string{
		"agent", "--id", id, "--region", "eu-west", "--data-dir", r.Path(id), "--node", r.nodes[0].mesh, "--node", r.nodes[1].mesh,
	}, extra...)...)
}

// openNodes starts the nodes, and waits until they have a leader.
func (r released) openNodes() {
	r.T.Helper()
	for _, n := range r.nodes {
		r.startNode(n)
	}
	r.Eventually("the nodes reach each other", func() bool {
		out, _, _ := r.Try("health", "--json") // health exits non-zero if there are warnings
		return strings.Count(out, `"serving": true`) == len(r.nodes) && !strings.Contains(out, `"alive": false`)
	})
}

// openAgents starts both agents, and waits until they have polled.
func (r released) openAgents() {
	r.T.Helper()
	r.startAgent("kiosk-1")
	r.startAgent("kiosk-2")
	r.Eventually("the agents of "+r.version+" poll", func() bool {
		out, _, err := r.Try("agents", "--json")
		return err == nil && strings.Count(out, `"last_poll"`) == 2
	})
	r.Eventually("the leader chooses a coordinator for each region", func() bool {
		out, _, err := r.Try("regions", "--json")
		return err == nil && strings.Count(out, `"coordinator"`) == len(r.nodes)
	})
}

// All data that users stored with released versions still opens, and programs that were written
// for those versions still get their answers.
func TestReleasedVersions(t *testing.T) {
	t.Parallel()
	for _, version := range compat.Versions() {
		t.Run(version, func(t *testing.T) {
			if version != firstRelease && version != newestRelease {
				tier.Release(t, "opens the data of a release between the first and the newest")
			}
			r := unpackReleased(t, version)
			shift := r.returnToRecording()
			r.openNodes()
			r.checkListings(true)
			r.openAgents()
			r.checkListings(false)
			r.checkStops()
			r.checkMetrics()
			r.checkFiles()
			r.replayRequests(shift)
			r.checkExitCodes()
			r.checkWaitingRollouts()
			r.checkTokens()
			r.checkInstall()
		})
	}
}

// commandOf returns the command whose JSON output a file of dump/ contains.
func commandOf(file string) []string {
	name := strings.TrimSuffix(file, ".json")
	if strings.Contains(name, " ") {
		return strings.Fields(name)
	}
	kind, id, _ := strings.Cut(name, "-")
	switch kind {
	case "artifact":
		return []string{"artifacts", "show", id, "1.0.0"}
	case "agent":
		return []string{"agents", "show", id}
	case "explain":
		return []string{"settings", "explain", "--agent", id}
	}
	return strings.Split(name, "-")
}

// checkListings compares each value that the released version listed. A file whose name is a whole
// command holds values that agents would report again, so it is compared before the agents start.
func (r released) checkListings(beforeAgents bool) {
	files, err := filepath.Glob(r.Path("dump", "*.json"))
	require.NoError(r.T, err)
	require.Greater(r.T, len(files), 20)
	var all sync.WaitGroup
	two := make(chan struct{}, 2)
	for _, file := range files {
		if strings.Contains(filepath.Base(file), " ") != beforeAgents {
			continue
		}
		recording, err := os.ReadFile(file)
		require.NoError(r.T, err)
		old, err := compat.Values(recording)
		if err != nil {
			continue // this version had no such command
		}
		all.Go(func() {
			two <- struct{}{}
			defer func() { <-two }()
			name := filepath.Base(file)
			out, _, _ := r.Try(append(commandOf(name), "--json")...) // health has an exit code of its own
			now, err := compat.Values([]byte(out))
			if err != nil {
				r.T.Errorf("%s: %v\n%s", name, err, out)
				return
			}
			label := func(lines []string) []string {
				for i := range lines {
					lines[i] = strings.TrimSuffix(name, ".json") + " " + lines[i]
				}
				return lines
			}
			compat.Compare(r.T, r.version, "data", label(old), label(now))
		})
	}
	all.Wait()
}

// checkStops requires that the rollouts which had expired under a stop are stopped again, with an event.
func (r released) checkStops() {
	if slices.Contains([]string{"d6536bc", "993e4e2", "1fa3513"}, r.version) { // their recordings have no such rollouts
		return
	}
	for id, state := range map[string]api.RolloutState{"r-halted-expired": api.RolloutHalted, "r-paused-expired": api.RolloutPaused} {
		var rollout api.Rollout
		r.RunJSON(&rollout, "rollout", "show", id)
		require.Equal(r.T, state, rollout.State)
		r.Eventually("an event says that "+id+" is "+string(state), func() bool {
			return regexp.MustCompile(`rollout ` + id + ` \(.*\) (has|is) ` + string(state)).MatchString(r.Run("events"))
		})
	}
}

var (
	sample     = regexp.MustCompile(`(?m)^([a-z_]+)(?:\{(.*?)\})? `)
	labelValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

func (r released) checkMetrics() {
	compat.Compare(r.T, r.version, "metrics.txt", r.lines("metrics.txt"), r.metrics())
}

// metrics returns each metric of all nodes with its labels, as the API token of Prometheus gets them.
func (r released) metrics() []string {
	token, err := os.ReadFile(r.Path("prometheus.token"))
	require.NoError(r.T, err)
	var now []string
	for _, n := range r.nodes {
		req, err := http.NewRequestWithContext(r.T.Context(), http.MethodGet, "http://"+n.api+"/metrics", nil)
		require.NoError(r.T, err)
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		resp, err := http.DefaultClient.Do(req)
		require.NoError(r.T, err)
		page, err := io.ReadAll(resp.Body)
		require.NoError(r.T, errors.Join(err, resp.Body.Close()))
		require.Equal(r.T, http.StatusOK, resp.StatusCode, "%s", page)
		for _, m := range sample.FindAllStringSubmatch(string(page), -1) {
			line := m[1]
			if m[2] != "" {
				line += "{" + labelValue.ReplaceAllString(m[2], "") + "}"
			}
			now = append(now, line)
		}
	}
	slices.Sort(now)
	return slices.Compact(now)
}

// lines reads a recording.
func (r released) lines(file string) []string {
	b, err := os.ReadFile(filepath.Join("..", "compat", "versions", r.version, file))
	require.NoError(r.T, err)
	return strings.Split(strings.TrimSpace(string(b)), "\n")
}

// checkFiles opens the snapshot, the bundle and the credentials.
func (r released) checkFiles() {
	require.Contains(r.T, r.Run("snapshot", "inspect", r.Path("old.snapshot")), "log index")
	root, err := os.ReadFile(r.Path("keys", "1.root.json"))
	require.NoError(r.T, err)
	_, errOut, err := r.Try("bundle", "import", r.Path("old.bundle"), "--root", trust.RootHash(root))
	require.NoError(r.T, err, errOut)
	for file, name := range map[string]string{"alice.json": "alice", "boss.json": "boss"} {
		require.Contains(r.T, r.Run("operator", "whoami", "--credential", r.Path(file)), `"`+name+`"`)
	}
}

// replayRequests repeats the requests of the released version's CLI. A current node must answer
// with the same status, and no field may change its type. TestReleasedAPI looks for missing fields.
func (r released) replayRequests(shift time.Duration) {
	requests, err := compat.Requests(filepath.Join("..", "compat", "versions", r.version, "requests.jsonl"))
	require.NoError(r.T, err)
	require.Greater(r.T, len(requests), 50)
	var credential struct {
		Token string           `json:"token"`
		Key   *api.OperatorKey `json:"key"`
	}
	require.NoError(r.T, harness.ReadJSON(r.Path("eu1", "operator.json"), &credential))
	for _, one := range requests {
		req, err := http.NewRequestWithContext(r.T.Context(), one.Method, "http://"+r.nodes[0].api+one.Path, bytes.NewReader(one.Body))
		require.NoError(r.T, err)
		req.Header.Set("Authorization", "Bearer "+credential.Token)
		if credential.Key != nil {
			signed := one.Body
			if api.IsStream(req) {
				signed = nil
			}
			credential.Key.Authorize(req, signed, time.Now().Add(shift))
		}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(r.T, err)
		answer, err := io.ReadAll(resp.Body)
		require.NoError(r.T, errors.Join(err, resp.Body.Close()))
		what := one.Method + " " + strings.SplitN(one.Path, "?", 2)[0]
		old, now := []string{what + " succeeds"}, []string{}
		if resp.StatusCode/100 == one.Status/100 {
			now = old
		}
		if one.Status/100 == 2 {
			for _, line := range compat.OtherTypes(one.Shape, compat.Shape(answer)) {
				old = append(old, what+" "+line)
			}
		}
		if !slices.Equal(old[:1], now[:min(1, len(now))]) {
			r.T.Logf("redflag %s: %s %s: %d instead of %d: %.300s", one.Command, one.Method, one.Path, resp.StatusCode, one.Status, answer)
		}
		compat.Compare(r.T, r.version, "requests", old, now)
	}
}

// checkExitCodes repeats commands that fail.
func (r released) checkExitCodes() {
	for _, line := range r.lines("exitcodes.txt") {
		code, rest, _ := strings.Cut(line, " ")
		command, _, _ := strings.Cut(rest, " | ")
		got, errOut := r.exitCode(command)
		if got != code {
			r.T.Logf("redflag %s: %s", command, errOut)
		}
		compat.Compare(r.T, r.version, "exitcodes.txt", []string{command + ": " + code}, []string{command + ": " + got})
	}
}

// exitCode runs a line of compat/mistakes.txt.
func (r released) exitCode(command string) (code, stderr string) {
	require.NoError(r.T, os.MkdirAll(r.Path("in"), 0o700))
	require.NoError(r.T, os.WriteFile(r.Path("in", "other.bin"), []byte("other\n"), 0o600))
	args := strings.Fields(strings.NewReplacer("DIR", r.Dir, "not a version", "not/a/version").Replace(command))
	_, stderr, err := r.Try(args...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return strconv.Itoa(exit.ExitCode()), stderr
	}
	require.NoError(r.T, err)
	return "0", stderr
}

// resumeScript is the script that finishes the rollouts that wait in a recording. Each recording has
// its own copy, which matches its data.
const resumeScript = "resume.txt"

// checkWaitingRollouts requires that commands still wait for the same reasons, and finish once these are gone.
func (r released) checkWaitingRollouts() {
	if _, err := os.Stat(r.Path(resumeScript)); !os.IsNotExist(err) { // recordings up to 1fa3513 have none
		r.runScript(r.Path(resumeScript))
	}
}

// checkTokens enrols a machine with a registration token that nobody had used yet.
func (r released) checkTokens() {
	token, err := os.ReadFile(r.Path("unused.token"))
	require.NoError(r.T, err)
	r.startAgent("late", "--token", strings.TrimSpace(string(token)))
	r.Eventually("the machine enrols", func() bool {
		out, _, err := r.Try("agents", "show", "late", "--json")
		return err == nil && strings.Contains(out, `"site": "later"`)
	})
}

// checkInstall publishes a version with the old keys, and installs it on the old agents.
func (r released) checkInstall() {
	payload := []byte("released " + r.version)
	require.NoError(r.T, os.WriteFile(r.Path("note.txt"), payload, 0o600))
	r.Run("publish", r.Path("note.txt"), "--name", "note", "--version", "1.0.0")
	r.Run("rollout", "create", "note", "--version", "1.0.0", "--to", "label:site=lab", "--watch")
	for _, agent := range []string{"kiosk-1", "kiosk-2"} {
		got, err := os.ReadFile(r.Path(agent, "artifacts", "note", "current", "note.txt"))
		require.NoError(r.T, err)
		require.Equal(r.T, payload, got)
	}
}
