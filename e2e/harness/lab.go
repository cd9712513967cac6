//go:build linux

package harness

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/netlab"
	"redflag/internal/tier"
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
