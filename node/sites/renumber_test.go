package sites

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/meter"
)

// pollFrom reports a total of payloads from behind a router, with the public address 192.0.2.host.
func (b *books) pollFrom(id, router string, host int, payloads int64) *api.Allowance {
	b.now = b.now.Add(2 * time.Hour) // a new address is saved once an hour
	agent, _ := b.replica.State().Agent(id)
	agent.EnrolledAt = newYear
	link := &api.Link{Router: router, Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1}}
	link.Meter.Bytes[meter.Payloads][meter.Down] = payloads
	defer b.save(b.t.Context(), time.Now().Add(time.Hour))
	return b.Polled(b.t.Context(), &agent, fmt.Sprintf("192.0.2.%d:4711", host), link)
}

// requireSites compares "machines: MB spent of the cap" for all sites, before and after a crash.
func (b *books) requireSites(want ...string) {
	b.t.Helper()
	for range 2 {
		var got []string
		for _, st := range b.current().sites {
			d := b.describe(st, b.now)
			got = append(got, fmt.Sprintf("%s: %d of %d", strings.Join(st.agents, " "), d.Bill.Total/mb, d.MonthlyLimit/mb))
		}
		require.ElementsMatch(b.t, want, got)
		b.crash()
	}
}

// twoShops returns a shop with a cap at address 1 behind the router "ra", and another at address 2 behind a given router.
func twoShops(t *testing.T, router string, others ...string) *books {
	t.Helper()
	b := newBooks(t, append(others, "a1", "a2", "b1", "b2")...)
	b.set("a2", api.SettingSiteMonthlyLimit, "100MB")
	b.pollFrom("a1", "ra", 1, 1*mb)
	b.pollFrom("a2", "ra", 1, 2*mb)
	b.pollFrom("b1", router, 2, 10*mb)
	b.pollFrom("b2", router, 2, 20*mb)
	return b
}

const shopA, shopB = "a1 a2: 3 of 100", "b1 b2: 30 of 0"

func TestDataCapFollowsANewAddressWhileAMachineIsOff(t *testing.T) {
	b := twoShops(t, "rb")
	for host := 10; host < 10+3*maxFormer; host++ {
		require.EqualValues(t, 100*mb, b.pollFrom("a1", "ra", host, 1*mb).Limit)
		b.requireSites(shopA, shopB)
	}
	require.Len(t, b.accounts["a1"].Former, 2, "the address of a2, and the last one")
	b.pollFrom("a2", "ra", 99, 2*mb) // now a1 is off
	b.requireSites(shopA, shopB)
}

func TestSitesSwapTheirAddresses(t *testing.T) {
	b := twoShops(t, "rb", "laptop")
	b.pollFrom("laptop", "ra", 1, 50*mb)
	b.pollFrom("laptop", "home", 9, 50*mb)
	want := []string{"a1 a2: 53 of 100", shopB, "laptop: 0 of 0"}
	b.pollFrom("a1", "ra", 2, 1*mb)
	b.requireSites(want...)
	b.pollFrom("b1", "rb", 1, 10*mb)
	b.requireSites(want...)
	b.pollFrom("a2", "ra", 2, 2*mb)
	b.pollFrom("b2", "rb", 1, 20*mb)
	b.pollFrom("a1", "ra", 3, 1*mb)
	b.requireSites(want...)
}

func TestMachineThatMovesAloneTakesNoSiteAlong(t *testing.T) {
	b := twoShops(t, "rb")
	b.pollFrom("a1", "rb", 2, 1*mb)
	b.requireSites("a2: 3 of 100", "a1 b1 b2: 30 of 0")

	b = twoShops(t, "ra") // both routers have one hardware address, so the move looks like a new address
	b.pollFrom("a1", "ra", 2, 1*mb)
	b.pollFrom("a2", "ra", 1, 2*mb)
	b.requireSites("a2: 2 of 100", "a1 b1 b2: 31 of 0")
}

func TestStrangerDoesNotInheritTheBillOfAnAddress(t *testing.T) {
	b := newBooks(t, "kiosk", "stranger")
	b.pollFrom("kiosk", "old", 1, 5*mb)
	b.pollFrom("kiosk", "new", 2, 5*mb)
	b.pollFrom("stranger", "other", 1, 0)
	b.requireSites("kiosk: 5 of 0", "stranger: 0 of 0")
}
