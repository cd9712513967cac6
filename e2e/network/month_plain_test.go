//go:build linux

package network

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/netlab"
)

// withoutRedFlag returns the costs of a shop without agents, which may have apt-cacher-ng and a registry as caches.
// Its machines go one after the other, so that a cache has each file before the second machine asks for it.
func withoutRedFlag(t *testing.T, all updates, caches bool) costs {
	t.Helper()
	month := []*update{all.packages, all.kernel, all.layers, all.packaged}
	s := newShop(t, all, month...)
	s.sites["shop"] = harness.Must(s.internet.Router(fastLink))
	if caches {
		host := harness.Must(s.router().Host(netlab.Link{}))
		s.aptFlags = []string{"-o", "Acquire::http::Proxy=" + s.AptCache(host, s.source)}
		s.pullFrom = harness.NewImageRegistry(t, host, host.IP+":5000", "http://"+s.registry.Host).Host
	}
	for range shopMachines {
		host := harness.Must(s.router().Host(netlab.Link{}))
		s.addMachine(host, harness.NewAptRoot(t, host, s.source, "", nil), harness.NewPlainImageClient(t, host, s.pullFrom))
	}
	spent := costs{}
	for _, u := range month {
		fetch := s.fetcher(u)
		spent[u.name] = s.measure(u, func(link *meter) {
			for i := range shopMachines {
				require.NoError(t, fetch(i))
				s.awaitQuiet(link)
			}
		})
	}
	return spent
}
