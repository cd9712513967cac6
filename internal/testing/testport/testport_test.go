package testport

import (
	"net"
	"net/netip"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// A second process begins like this one, at the first block.
func TestAnotherProcessGetsOtherPorts(t *testing.T) {
	given := map[string]bool{}
	take := func() {
		for range portsPerBlock + 1 {
			addr := Addr(t)
			require.False(t, given[addr], "%s was given twice", addr)
			given[addr] = true
			require.Less(t, netip.MustParseAddrPort(addr).Port(), uint16(32768), "Linux assigns the ports from here on")
			ln, err := net.Listen("tcp", addr)
			require.NoError(t, err)
			require.NoError(t, ln.Close())
		}
	}
	take()
	runtime.GC()
	ports.next = 0
	take()
}
