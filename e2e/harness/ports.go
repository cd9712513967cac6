package harness

import (
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// FreeAddr uses ports below the range for outgoing connections, divided into blocks.
const firstPort, lastPort, portsPerBlock = 15000, 25000, 100

// ports holds the next port of the block that this process has reserved. The tests of other packages run in
// other processes; a listener at the first port of the block keeps them out.
var ports struct {
	sync.Mutex
	next int
}

// FreeAddr returns a loopback address that stays free until a process of the test opens it.
func FreeAddr(t *testing.T) string {
	t.Helper()
	ports.Lock()
	defer ports.Unlock()
	for port := max(ports.next, firstPort); port < lastPort; port++ {
		addr := fmt.Sprintf("127.0.0.1:%d", port)
		ln, err := net.Listen("tcp", addr)
		switch startsBlock := port%portsPerBlock == 0; {
		case err != nil && startsBlock:
			port += portsPerBlock - 1
		case err != nil:
		case startsBlock:
			onExit(func() { _ = ln.Close() })
		default:
			require.NoError(t, ln.Close())
			ports.next = port + 1
			return addr
		}
	}
	t.Fatal("no port is free")
	return ""
}
