//go:build linux

package network

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// lastWithOneFormat is 1.0.0, whose agents know only the first format of deltas.
const lastWithOneFormat = "df8abc3d"

// TestMixedSitePaysNoMoreThanAReleasedOne upgrades a package in a site of 1.0.0, in a mixed site, and in one of today.
func TestMixedSitePaysNoMoreThanAReleasedOne(t *testing.T) {
	t.Parallel()
	released := harness.ReleasedBinary(t, lastWithOneFormat)
	m := newSiteMesh(t)
	m.Run("settings", "set", "agent.deltas=always")
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	s := harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	m.Run("mirror", "origins", "--allow", s.Host)

	roots := map[string]harness.AptRoot{}
	addRoots := func(ids ...string) {
		for _, id := range ids {
			m.AwaitLog(id, "settings applied")
			roots[id] = m.aptRoot(s, id)
		}
	}
	today := m.Bin
	m.Bin = released
	m.site("old", netlab.Link{}, 2)
	m.site("mixed", netlab.Link{}, 1)
	addRoots("old1", "old2", "mixed1")
	m.Bin = today
	m.join("mixed", "mixed2", m.Run("token", "create"))
	m.site("new", netlab.Link{}, 1)
	addRoots("mixed2", "new1")

	var program []byte
	news := make([]byte, 400_000) // no delta is smaller, so a second one stands out from the polls
	random := rand.NewChaCha8([32]byte{})
	release := func(version int) {
		_, _ = random.Read(news)
		program = harness.Edition(t, fmt.Sprint(version), 100_000)
		pictures := make([]byte, len(news))
		_, _ = rand.NewChaCha8([32]byte{1}).Read(pictures)
		s.Replace("app", fmt.Sprint(version), map[string][]byte{"opt/app": program, "opt/news": news, "opt/pictures": pictures})
		for _, root := range roots {
			require.NoError(t, root.Apt(t.Context(), "update"))
		}
	}
	// install returns what a site has paid, in deltas. The machines of each turn ask at once.
	install := func(site string, turns ...[]string) float64 {
		crossed := m.crossing(site, int64(len(news)))
		for _, turn := range turns {
			var machines errgroup.Group
			for _, n := range turn {
				machines.Go(func() error { return roots[site+n].Apt(t.Context(), "install", "app") })
			}
			require.NoError(t, machines.Wait())
		}
		down, _ := crossed()
		for _, id := range m.of(site) {
			require.True(t, bytes.Equal(program, harness.Must(os.ReadFile(filepath.Join(roots[id].Dir, "opt/app")))), id)
		}
		return down
	}
	first, second, both := []string{"1"}, []string{"2"}, []string{"1", "2"}
	release(1)
	install("old", both)
	install("mixed", both)
	install("new", first)
	for i, turns := range [][][]string{{first, second}, {second, first}, {both}} {
		release(i + 2)
		const polls = 0.1
		paid := install("mixed", turns...)
		require.Less(t, paid, 1.5, "order %v", turns)
		require.Less(t, paid, install("old", turns...)+polls, "order %v", turns)
	}
	require.Contains(t, m.Log("mixed2"), `"form":"quick"`)
	require.NotContains(t, m.Log("mixed2"), `"form":"compact`)

	install("new", first)
	require.Contains(t, m.Log("new1"), `"form":"compact"`, "other sites do not wait for the upgrade")
}
