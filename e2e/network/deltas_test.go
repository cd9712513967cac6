//go:build linux

package network

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// aptRoot returns a machine whose apt fetches through an agent.
func (m *siteMesh) aptRoot(s *harness.AptSource, id string) harness.AptRoot {
	m.T.Helper()
	return harness.NewAptRoot(m.T, m.hosts[id], s, m.Bin+" apt-method --socket "+m.Path(id, "mirror", "socket")+" http", nil)
}

// TestOneMachineOfASiteRebuilds has three machines upgrade two packages whose earlier versions the source has
// dropped, and a fourth install them later. The files are spread over three nodes.
func TestOneMachineOfASiteRebuilds(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.addNodes()
	m.Run("settings", "set", "agent.deltas=always", "poll.idle=5s")
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	s := harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	m.Run("mirror", "origins", "--allow", s.Host)
	m.site("shop", netlab.Link{}, 4)
	pictures := make([]byte, api.SmallContent)
	_, _ = rand.NewChaCha8([32]byte{}).Read(pictures)
	release := func(version string) int64 {
		program := harness.Edition(t, version, 600_000)
		return s.Replace("large", version, map[string][]byte{"usr/bin/large": program, "usr/lib/pictures": pictures}) +
			s.Replace("small", version, map[string][]byte{"usr/share/doc/small/changelog.gz": harness.Gzip(t, program)})
	}
	roots := map[string]harness.AptRoot{}
	install := func(id string) func() error {
		if roots[id].Dir == "" {
			roots[id] = m.aptRoot(s, id)
		}
		require.NoError(t, roots[id].Apt(t.Context(), "update"))
		return func() error { return roots[id].Apt(t.Context(), "install", "large", "small") }
	}
	m.together(release("1"), m.of("shop")[:3], install)

	size := release("1.1")
	require.Less(t, m.together(size, m.of("shop")[:3], install), 0.1)
	require.Less(t, m.together(size, m.of("shop")[3:], install), 0.05)
	rebuilds := 0
	for id, root := range roots {
		got := harness.Must(os.ReadFile(filepath.Join(root.Dir, "usr/bin/large")))
		require.True(t, bytes.Equal(harness.Edition(t, "1.1", 600_000), got))
		rebuilds += bytes.Count([]byte(m.Log(id)), []byte("content rebuilt from a delta"))
	}
	require.Equal(t, 2, rebuilds, "one for each package")

	// A delta that is large enough for a swarm.
	more := make([]byte, 2*api.SmallContent+100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(more) // it begins with the pictures
	s.Replace("large", "2", map[string][]byte{"usr/bin/large": harness.Edition(t, "2", 600_000), "usr/lib/pictures": more})
	require.Less(t, m.together(int64(len(more)), m.of("shop"), install), 0.7)
}

// A new machine gets a payload from a neighbour that has only had the delta.
func TestNewMachineCopiesARebuiltPayload(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.Run("settings", "set", "publish.deltas=1")
	m.site("shop", netlab.Link{}, 1)
	var payload []byte
	for _, version := range []string{"1.0", "2.0.1"} {
		payload = harness.Edition(t, version, 3<<20)
		m.Publish(version, payload)
		m.RollOut("--version", version, "--to", "all")
	}
	require.Contains(t, m.Log("shop1"), "payload rebuilt from delta")
	crossed := m.crossing("shop", int64(len(payload)))
	m.join("shop", "shop2", m.Run("token", "create"))
	m.Eventually("the new machine has the assigned version", func() bool { return m.Has("shop2", string(payload)) })
	down, _ := crossed()
	require.Less(t, down, 0.05)
}
