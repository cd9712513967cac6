//go:build linux

package upgrade

import (
	"archive/zip"
	"bytes"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// jar returns a zip file in which two versions share only a library, about a third of it. The rest differs in nearly
// every byte, so that only a delta that looks into the file is short.
func jar(t *testing.T, version string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	code := harness.Edition(t, "", 750_000)
	program := harness.Must(w.Create("program"))
	for part := range slices.Chunk(code[:500_000], 20_000) { // an edit in each block of deflate
		harness.Must(program.Write(slices.Concat([]byte(version), part)))
	}
	harness.Must(harness.Must(w.Create("library")).Write(code[500_000:]))
	require.NoError(t, w.Close())
	return b.Bytes()
}

// deltaMesh returns a cluster of today's version whose machines always use deltas.
func deltaMesh(t *testing.T) *harness.Mesh {
	t.Helper()
	tier.Release(t, "runs released agents")
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always")
	return m
}

// releasedAgent starts an agent of a released version, and waits until it polls.
func releasedAgent(m *harness.Mesh, id, version string, flags ...string) *harness.Proc {
	m.T.Helper()
	old := *m
	old.Bin = harness.ReleasedBinary(m.T, version)
	agent := old.Start(id, append([]string{
		"agent", "--id", id, "--region", "eu", "--data-dir", m.Path(id),
		"--node", m.First.Runtime.Mesh, "--swarm-listen", "127.0.0.1:0", "--token", m.Run("token", "create", "--allow-label", "site"),
	}, flags...)...)
	m.Eventually(id+" polls", func() bool {
		out, _, _ := m.Try("agents", "show", id, "--json")
		return strings.Contains(out, `"presence"`)
	})
	return agent
}

// lastWithoutJars is the last release whose agents cannot apply a delta that looks into a jar.
const lastWithoutJars = "b90709c"

// TestReleasedAgentAndDeltasOfJars publishes before and after the upgrade of the only agent.
func TestReleasedAgentAndDeltasOfJars(t *testing.T) {
	for _, version := range []string{"1fa3513", lastWithoutJars} {
		t.Run(version, func(t *testing.T) {
			m := deltaMesh(t)
			agent := releasedAgent(m, "a1", version)
			file := m.Path("app.bin")
			update := func(version string) (harness.Artifact, int64) {
				require.NoError(t, os.WriteFile(file, jar(t, version), 0o600))
				a, x := m.Update("app", version, file)
				require.True(t, m.Has("a1", string(jar(t, version))))
				return a, x.Fetched()
			}
			update("1")
			a, fetched := update("2.0")
			require.Len(t, a.Deltas, 1)
			require.Greater(t, fetched, a.Length/4, "the delta does not look into the jar")
			require.Equal(t, a.Deltas[0].Length, fetched, "the agent has applied it")

			agent.Stop()
			agent.Bin = m.Bin
			agent.Start()
			m.Eventually("the upgraded agent polls", func() bool {
				var a harness.AgentView
				m.RunJSON(&a, "agents", "show", "a1")
				return a.Presence != nil && a.Presence.Version != version
			})
			a, fetched = update("3.0.0")
			require.Less(t, fetched, a.Length/10, "the upgraded agent gets the delta")

			t.Log("a released agent enrols after a delta was published")
			var made []harness.Rollout
			m.RunJSON(&made, "rollout", "list")
			m.Run("desired", "remove", made[0].ID) // or the agent would begin with the newest version
			releasedAgent(m, "a2", version)
			m.RollOut("--version", "2.0", "--to", "agent:a2")
			var x harness.Transfer
			m.RunJSON(&x, "commands", m.RollOut("--version", "3.0.0", "--to", "agent:a2").ID+":a2")
			require.True(t, m.Has("a2", string(jar(t, "3.0.0"))))
			require.Equal(t, a.Deltas[0].Length+a.Length, x.Fetched(), "the delta, and then the whole payload")
		})
	}
}

// twoSites returns a package source and two machines that use it: a2 with an agent of today, and a1 with a released one.
func twoSites(t *testing.T, version string) (*harness.Mesh, *harness.AptSource, []harness.AptRoot) {
	t.Helper()
	tier.Root(t)
	tier.Programs(t, "xz")
	m := deltaMesh(t)
	s := harness.NewAptSource(t, harness.Must(net.Listen("tcp", "127.0.0.1:0")))
	m.Run("mirror", "origins", "--allow", s.Host)
	releasedAgent(m, "a1", version)
	m.Agent("a2", "eu", m.First, "--label", "site=other") // a neighbour would pass on the rebuilt file
	m.AwaitLog("a1", "settings applied")
	m.AwaitLog("a2", "settings applied")
	machine := func(bin, id string) harness.AptRoot {
		return harness.NewAptRoot(t, nil, s, bin+" apt-method --socket "+m.Path(id, "mirror", "socket")+" http", nil)
	}
	return m, s, []harness.AptRoot{machine(m.Bin, "a2"), machine(harness.ReleasedBinary(t, version), "a1")}
}

// TestNodeMakesAnotherDeltaForAReleasedAgent has a package with a program and a jar. An agent of today asks first.
func TestNodeMakesAnotherDeltaForAReleasedAgent(t *testing.T) {
	m, s, machines := twoSites(t, lastWithoutJars)
	for _, version := range []string{"1", "2.0"} {
		s.Replace("app", version, map[string][]byte{"opt/app.jar": jar(t, version), "opt/app": harness.Edition(t, version, 1500_000)})
		for _, root := range machines {
			require.NoError(t, root.Apt(t.Context(), "update"))
			require.NoError(t, root.Apt(t.Context(), "install", "app"))
			require.True(t, bytes.Equal(jar(t, version), harness.Must(os.ReadFile(filepath.Join(root.Dir, "opt/app.jar")))))
		}
	}
	for _, id := range []string{"a1", "a2"} {
		require.Contains(t, m.Log(id), "content rebuilt from a delta", id)
	}
	require.Equal(t, 2, strings.Count(m.Log("n1"), `"delta made"`))
}

// lastWithOneLevel is the last release whose agents rebuild a Debian package only if it has xz at level 6.
const lastWithOneLevel = "f9356806"

func TestReleasedAgentDoesNotPayForADeltaOfLevel9(t *testing.T) {
	m, s, machines := twoSites(t, lastWithOneLevel)
	// update returns what each agent has logged meanwhile.
	update := func(version, level string) (released, today string) {
		s.Replace("app", version, map[string][]byte{"opt/app": harness.Edition(t, version, 300_000)})
		deb := s.Pool("app", version)
		s.Sh("rm -rf root; dpkg-deb -R " + deb + " root; dpkg-deb -Zxz -z" + level + " --build root " + deb)
		s.Index()
		before1, before2 := len(m.Log("a1")), len(m.Log("a2"))
		for _, root := range machines {
			require.NoError(t, root.Apt(t.Context(), "update"))
			require.NoError(t, root.Apt(t.Context(), "install", "app"))
		}
		return m.Log("a1")[before1:], m.Log("a2")[before2:]
	}
	const rebuilt = "content rebuilt from a delta"
	update("1", "9")
	released, today := update("2.0", "9")
	require.Contains(t, today, rebuilt)
	require.NotContains(t, released, rebuilt)
	require.Equal(t, 2, strings.Count(released, `"content fetched"`), "only the list and the whole file have crossed the link")

	released, today = update("3.0.0", "6")
	require.Contains(t, today, rebuilt)
	require.Contains(t, released, rebuilt)
}
