// Package testport reserves loopback ports for tests that open a port later, open it twice, or need one that
// nobody answers. Port 0 does not suit those: once it is closed, the kernel gives the port to any other socket.
package testport

import (
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// The ports are below the range from which the kernel assigns ports, and divided into blocks.
const firstPort, lastPort, portsPerBlock = 15000, 25000, 100

// ports holds the blocks of this process. The tests of other packages run in other processes; a listener at the
// first port of a block keeps them out until this process exits.
var ports struct {
	sync.Mutex
	next   int
	guards []net.Listener // the garbage collector closes a listener that nothing refers to
}

// Addr returns a loopback address that only the caller opens.
func Addr(tb testing.TB) string {
	tb.Helper()
	ports.Lock()
	defer ports.Unlock()
	for port := max(ports.next, firstPort); port < lastPort; port++ {
		addr := fmt.Sprintf("127.0.0.1:%d", port)
		ln, err := (&net.ListenConfig{}).Listen(tb.Context(), "tcp", addr)
		switch startsBlock := port%portsPerBlock == 0; {
		case err != nil && startsBlock:
			port += portsPerBlock - 1
		case err != nil:
		case startsBlock:
			ports.guards = append(ports.guards, ln)
		default:
			require.NoError(tb, ln.Close())
			ports.next = port + 1
			return addr
		}
	}
	tb.Fatal("no port is free")
	return ""
}
