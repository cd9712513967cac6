package cluster

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/node/health"
	"redflag/node/identity"
	"redflag/trust/signing"
)

// TestRecoveries puts clusters into each state that they do not leave by themselves, runs the
// command that the product advises there, and checks that it helps.
func TestRecoveries(t *testing.T) {
	t.Parallel()
	tested := map[string]bool{}
	for _, tc := range []struct {
		name   string
		states []string
		run    func(*testing.T, *harness.Mesh)
	}{
		{"keys expired", []string{health.StateExpiredKeys}, expiredKeys},
		{"keys and admins lost", []string{health.StateNoAdmin}, lostKeys},
		{"nodes lost", []string{health.StateNodeStolen, health.StateNoQuorum}, lostNodes},
		{"no files left", []string{health.StateNoFiles}, noFiles},
	} {
		for _, s := range tc.states {
			tested[s] = true
		}
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			tc.run(t, harness.NewMesh(t))
		})
	}
	for _, r := range health.Recoveries {
		require.True(t, tested[r.State], "no test has the state: %s", r.State)
	}
}

// advice returns the arguments of the redflag command in what urgent returns.
func advice(m *harness.Mesh, check string) []string {
	m.T.Helper()
	text := urgent(m, check)
	return strings.Fields(text[strings.LastIndex(text, "redflag "):])[1:]
}

// urgent waits until a health check of the first node is critical, and returns its advice.
func urgent(m *harness.Mesh, check string) string {
	m.T.Helper()
	var text string
	m.Eventually(check+" is critical", func() bool {
		c := checkOf(m, check)
		text = c.Advice
		return c.Status == api.StatusCritical
	})
	return text
}

func checkOf(m *harness.Mesh, name string) api.Check {
	out, _, _ := m.Try("health", "--json", "--server", m.First.Runtime.API) // its exit code is the status
	var nodes []api.Health
	if json.Unmarshal([]byte(out), &nodes) != nil {
		return api.Check{}
	}
	for _, n := range nodes {
		for _, c := range n.Checks {
			if n.Node == "n1" && c.Name == name {
				return c
			}
		}
	}
	return api.Check{}
}

// awaitRepair waits until a check of the first node is no longer critical.
func awaitRepair(m *harness.Mesh, name string) {
	m.T.Helper()
	m.Eventually("the check "+name+" is no longer critical", func() bool {
		c := checkOf(m, name)
		return c.Name != "" && c.Status != api.StatusCritical
	})
}

// expiredKeys starts a cluster whose root and targets expired a month ago.
func expiredKeys(t *testing.T, m *harness.Mesh) {
	t.Helper()
	m.First = m.Node("n1", "eu")
	var cred identity.Credential
	m.Eventually("the cluster exists", func() bool { return harness.ReadJSON(m.Path("n1", "operator.json"), &cred) == nil })
	client := &api.Client{Servers: cred.Servers, Key: cred.Key, HTTP: http.DefaultClient}
	var status api.TrustStatus
	require.NoError(t, client.Do(t.Context(), http.MethodGet, "/v1/trust", nil, &status))
	repo, err := signing.Init(m.Path("keys"), signing.Plan{Online: status.OnlineKey}, signing.Options{}, time.Now().Add(-signing.RootLifetime-30*24*time.Hour))
	require.NoError(t, err)
	require.NoError(t, client.Do(t.Context(), http.MethodPut, "/v1/trust", api.TrustUpdate{Root: repo.Root()}, nil))

	m.Run(advice(m, "certificates")...)
	awaitRepair(m, "certificates")
	m.Publish("1.0.0", harness.Random(1, 1<<10))
}

// lostKeys loses the directory of the signing keys and every operator's key. The recovery key is
// left.
func lostKeys(t *testing.T, m *harness.Mesh) {
	t.Helper()
	m.Found()
	require.NoError(t, os.Rename(m.Path("keys", "recovery"), m.Path("safe")))
	require.NoError(t, os.RemoveAll(m.Path("keys")))
	require.NoError(t, os.Rename(m.Path("safe"), m.Path("keys")))
	var cred identity.Credential
	require.NoError(t, harness.ReadJSON(m.Path("n1", "operator.json"), &cred))
	lost := api.NewOperatorKey(cred.Key.Cluster, api.Founder)
	cred.Key = &lost
	b, err := json.Marshal(cred)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(m.Path("n1", "operator.json"), b, 0o600))

	_, errOut, err := m.Try("nodes")
	require.Error(t, err)
	require.Contains(t, errOut, "redflag operator recover")
	m.Run("operator", "recover", "rita", "--out", m.Path("rita.json"))
	require.NoError(t, os.Rename(m.Path("rita.json"), m.Path("n1", "operator.json")))

	target := ""
	for line := range strings.Lines(m.Run("keys", "status")) {
		if f := strings.Fields(line); len(f) > 5 && f[0] == "targets" {
			target = f[4]
		}
	}
	require.NotEmpty(t, target)
	m.Run("keys", "add", "targets", "--name", "targets-2")
	m.Run("keys", "revoke", target)
	m.Publish("1.0.0", harness.Random(1, 1<<10))
}

// lostNodes has a node stolen, and then loses one of the two others.
func lostNodes(t *testing.T, m *harness.Mesh) {
	t.Helper()
	procs := m.Cluster()
	m.First = procs["n1"]
	_, _, err := m.Try("nodes", "remove", "n3", "--stolen", "--keys", m.Path("nowhere"))
	require.NoError(t, err)
	m.Run(advice(m, "certificates")...)
	awaitRepair(m, "certificates")

	m.Eventually("two nodes vote", func() bool { return m.Voters(m.First) == 2 })
	procs["n2"].Kill()
	command := advice(m, "raft")
	m.First.Stop()
	m.Run(append(command, "--yes")...)
	m.First.Start()
	m.Retry("the cluster accepts changes", "settings", "set", "poll.idle=2s")
}

// noFiles lowers the limit of a running node to a little more than it has open.
func noFiles(t *testing.T, m *harness.Mesh) {
	t.Helper()
	tier.Programs(t, "prlimit")
	pid := strconv.Itoa(m.Found().Cmd.Process.Pid)
	var files api.Check
	m.Eventually("files is critical", func() bool {
		open, err := os.ReadDir("/proc/" + pid + "/fd") // anew each time, as a node closes files after its start
		require.NoError(t, err)
		require.NoError(t, exec.Command("prlimit", "--pid", pid, "--nofile="+strconv.Itoa(len(open)*21/20)+":").Run())
		files = checkOf(m, "files")
		return files.Status == api.StatusCritical
	})
	_, command, _ := strings.Cut(files.Advice, ": ")
	require.NoError(t, exec.Command("sh", "-c", command).Run())
	m.Eventually("the node can open files", func() bool { return checkOf(m, "files").Status == api.StatusOK })
}
