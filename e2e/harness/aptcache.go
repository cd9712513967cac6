//go:build linux

package harness

import (
	"context"
	"net"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// AptCache starts apt-cacher-ng on a host for the sources at these addresses, and returns its URL.
// Options have the form of its configuration file, such as Debug=1.
func (m *Mesh) AptCache(host *netlab.Host, sources []string, options ...string) string {
	m.T.Helper()
	tier.Programs(m.T, "apt-cacher-ng")
	// It looks up even an IP address as a name, and a test network has no name server.
	var names []string
	for _, source := range sources {
		ip, _, err := net.SplitHostPort(source)
		require.NoError(m.T, err)
		names = append(names, ip+" "+ip)
	}
	SetEtc(m.T, host, "hosts", strings.Join(names, "\n"))
	SetEtc(m.T, host, "resolv.conf", "nameserver 127.0.0.1")
	dir := m.T.TempDir()
	cmd := host.Command(context.Background(), "apt-cacher-ng", append([]string{
		"ForeGround=1", "Port=3142", "BindAddress=" + host.IP, "AllowUserPorts=0",
		"CacheDir=" + filepath.Join(dir, "cache"), "LogDir=" + filepath.Join(dir, "log"), "SocketPath=" + filepath.Join(dir, "socket"),
	}, options...)...)
	require.NoError(m.T, cmd.Start())
	m.T.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	m.Eventually("apt-cacher-ng listens", func() bool {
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
