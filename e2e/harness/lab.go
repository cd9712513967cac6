//go:build linux

package harness

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// NewLab returns an empty test network. It skips the test if this machine cannot build one.
func NewLab(t *testing.T) *netlab.Lab {
	t.Helper()
	tier.Root(t)
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	return lab
}

// Listen opens a TCP port on a host of a test network.
func Listen(t *testing.T, on *netlab.Host, addr string) (ln net.Listener) {
	t.Helper()
	require.NoError(t, on.Do(func() (err error) {
		ln, err = net.Listen("tcp", addr)
		return err
	}))
	return ln
}

// SetEtc replaces a file in /etc for the programs that start on a host from now on.
func SetEtc(t *testing.T, on *netlab.Host, name, text string) {
	t.Helper()
	dir := filepath.Join("/etc/netns", on.NS) // where "ip netns exec" looks
	require.NoError(t, os.MkdirAll(dir, 0o755))
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o644))
}
