//go:build linux

package packages

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/netlab"
)

// TestPackagesBehindOneLink measures how long the machines of one site need for the same
// packages: each by itself, by a caching proxy, and through the mesh.
func TestPackagesBehindOneLink(t *testing.T) {
	if os.Getenv(row.Env) == "" {
		t.Skip("make bench measures it")
	}
	const machines = 8
	m := harness.NewWideMeshOf(t, []string{"eu"}, machines, nil)
	origin, err := m.WAN.Host(netlab.Link{})
	require.NoError(t, err)
	ln := harness.Listen(t, origin, origin.IP+":8080")
	s, sizes := harness.NewAptSource(t, ln), map[string]int{}
	// As in an upgrade of Debian: most bytes are in a few large packages.
	for i := range 5 {
		sizes[fmt.Sprintf("large%d", i)] = (1 + i) << 20
	}
	for i := range 20 {
		sizes[fmt.Sprintf("small%d", i)] = (10 + 10*i) << 10
	}
	m.Run("mirror", "origins", "--allow", s.Host)
	m.Run("settings", "set", "poll.idle=2s")
	size, names := s.Publish("2.0", sizes), slices.Sorted(maps.Keys(sizes))

	measure := func(name string, options func(id string) (method string, args []string)) {
		t.Helper()
		var g errgroup.Group
		roots := map[string]harness.AptRoot{}
		args := map[string][]string{}
		for _, id := range m.Agents["eu"] {
			var method string
			method, args[id] = options(id)
			roots[id] = harness.NewAptRoot(t, m.Hosts[id], s, method, names)
		}
		before, began := m.Traffic(), time.Now()
		for id, root := range roots {
			g.Go(func() error {
				if err := root.Apt(t.Context(), append(args[id], "update")...); err != nil {
					return err
				}
				return root.Apt(t.Context(), append(args[id], "--download-only", "dist-upgrade")...)
			})
		}
		require.NoError(t, g.Wait())
		took := time.Since(began).Seconds()
		copies := float64(m.Traffic().In["eu"]-before.In["eu"]) / (float64(size) * harness.Framing)
		t.Logf("%s: %.1f s, %.2f copies over the WAN", name, took, copies)
		harness.LeaveRow(t, name+": time", took, "s", "")
		harness.LeaveRow(t, name+": copies over the WAN", copies, "", "")
	}
	measure("through the mesh", func(id string) (string, []string) {
		return m.Bin + " apt-method --socket " + m.Path(id, "mirror", "socket") + " http", nil
	})
	proxy := cachingProxy(t, m)
	measure("by apt-cacher-ng", func(string) (string, []string) { return "", []string{"-o", "Acquire::http::Proxy=" + proxy} })
	measure("each machine by itself", func(string) (string, []string) { return "", nil })
}

// cachingProxy starts apt-cacher-ng on a host of its own in the region, and returns its URL.
func cachingProxy(t *testing.T, m *harness.WideMesh) string {
	t.Helper()
	program, err := exec.LookPath("apt-cacher-ng")
	require.NoError(t, err, "the package apt-cacher-ng has it")
	host, err := m.Cables["eu"].Host(netlab.Link{Up: 200_000_000, Down: 200_000_000})
	require.NoError(t, err)
	dir := t.TempDir()
	cmd := host.Command(context.Background(), program, "ForeGround=1", "Port=3142", "BindAddress="+host.IP,
		"CacheDir="+filepath.Join(dir, "cache"), "LogDir="+filepath.Join(dir, "log"), "SocketPath="+filepath.Join(dir, "socket"), "AllowUserPorts=0")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	m.Eventually("the proxy listens", func() bool {
		return host.Do(func() error {
			c, err := net.Dial("tcp", host.IP+":3142")
			if err == nil {
				_ = c.Close()
			}
			return err
		}) == nil
	})
	return "http://" + host.IP + ":3142"
}
