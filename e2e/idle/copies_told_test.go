package idle

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/memnet"
)

// isolating is a network that can refuse the connections between machines.
type isolating struct {
	*memnet.Host
	closed *atomic.Bool
}

func (n isolating) Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	if n.closed.Load() && strings.HasPrefix(addr, "127.72.1.") {
		return nil, syscall.EHOSTUNREACH
	}
	return n.Host.Dial(ctx, d, network, addr)
}

// told returns the site, and its open event about copies as one text.
func (s *shop) told() (site api.Site, event string) {
	s.T.Helper()
	s.Node.Do(http.MethodGet, "/v1/sites/shop", nil, &site)
	var events api.EventList
	s.Node.Do(http.MethodGet, "/v1/events?state=unresolved", nil, &events)
	for _, e := range events.Items {
		if e.Kind == api.EventSiteCopies {
			event = e.Summary + "; " + e.Advice
		}
	}
	return site, event
}

func (s *shop) requireTold(copies float64, pattern string) {
	s.T.Helper()
	site, event := s.told()
	require.InDelta(s.T, copies, site.Copies, 0.1)
	require.Regexp(s.T, pattern, event)
	require.Regexp(s.T, pattern, strings.Join(site.Warnings, "\n"))
}

func (s *shop) requireNotTold() {
	s.T.Helper()
	site, event := s.told()
	require.Zero(s.T, site.Copies)
	require.Empty(s.T, site.Warnings)
	require.Empty(s.T, event)
}

func TestSiteIsToldOfClosedPorts(t *testing.T) {
	fetchInTurn := func(size int) func(*shop) {
		return func(s *shop) {
			file := s.serve(size)
			for _, m := range s.Machines {
				require.NoError(s.T, m.Fetch(s.T.Context(), file))
				time.Sleep(time.Hour) // as in waves
			}
		}
	}
	for name, download := range map[string]func(*shop){
		"payload":                func(s *shop) { s.publishEdition("1"); s.install(api.Selector{All: true}, "1") },
		"small package":          fetchInTurn(editionSize / 10),
		"large package or layer": fetchInTurn(editionSize),
	} {
		t.Run(name, func(t *testing.T) {
			simulateShop(t, func(s *shop) {
				var closed atomic.Bool
				closed.Store(true)
				for _, name := range []string{"a", "b", "c"} {
					m := s.NewMachine(name, "shop")
					m.Config.Sockets = isolating{m.Host, &closed}
					m.Config.SwarmAddr = strings.TrimSuffix(m.Config.SwarmAddr, ":0") + ":7424"
					m.SetUp(nil)
				}
				download(s)
				time.Sleep(5 * time.Minute)
				s.requireTold(3, "cannot reach each other.*7424/tcp")

				for _, m := range s.Machines {
					m.Off()
					m.On()
				}
				time.Sleep(20 * time.Minute)
				s.requireTold(3, "cannot reach each other")

				closed.Store(false)
				time.Sleep(10 * time.Minute)
				s.requireNotTold()
			})
		})
	}
}

func TestSiteIsToldOfMachinesThatAreNeverOnTogether(t *testing.T) {
	simulateShop(t, func(s *shop) {
		s.publishEdition("1")
		s.add("day", "night")
		s.Machine("night").Off()
		s.install(only("day"), "1")
		time.Sleep(time.Hour)
		s.Machine("day").Off() // the node still lists it when the other begins
		s.Machine("night").On()
		s.install(only("night"), "1")
		time.Sleep(10 * time.Minute)
		s.requireTold(2, "not on at the same time.*leave one machine on")

		s.Machine("day").On()
		time.Sleep(10 * time.Minute)
		s.requireTold(2, "not on at the same time")
		s.publishEdition("2")
		s.install(api.Selector{All: true}, "2")
		time.Sleep(5 * time.Minute)
		s.requireNotTold()
	})
}
