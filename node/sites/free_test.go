package sites

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/net/meter"
)

// roam reports from behind a router, as a machine that calls others free.
func (b *books) roam(id string, router int, payloads int64, free ...string) *api.Allowance {
	agent, _ := b.replica.State().Agent(id)
	link := &api.Link{Router: fmt.Sprint("r", router), FreeRouters: free, Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1}}
	link.Meter.Bytes[meter.Payloads][meter.Down] = payloads
	agent.EnrolledAt = b.now
	return b.Polled(b.t.Context(), &agent, fmt.Sprintf("192.0.2.%d:4711", router), link)
}

func (b *books) set(agent string, key api.SettingKey, value string) {
	b.replica.Must(state.TypeEditSettings, state.EditSettings{Layer: "agent:" + agent, Values: map[api.SettingKey]string{key: value}})
}

func TestFreeNetworkIsNotCounted(t *testing.T) {
	b := newBooks(t, "van")
	b.set("van", api.SettingSiteMonthlyLimit, "100MB")
	require.False(t, b.roam("van", 2, 500*mb).Standby, "it has enrolled on the Wi-Fi, and knows no other link yet")
	b.roam("van", 1, 501*mb, "r2")
	require.False(t, b.roam("van", 1, 510*mb, "r2").Standby)
	require.EqualValues(t, 10*mb, b.shop(1).Bill.Total, "what was reported after the move may have crossed the SIM")

	b.roam("van", 2, 511*mb, "r2")
	b.save(t.Context(), b.now)
	b.crash()
	require.True(t, b.roam("van", 2, 900*mb, "r2").Standby)
	require.EqualValues(t, 11*mb, b.shop(2).Bill.Total)
	require.Contains(t, b.current().warnings()["192.0.2.2"][0], "free network")
}

func TestVisitorDoesNotFreeTheLinkOfAShop(t *testing.T) {
	b := newBooks(t, "laptop", "till")
	b.set("laptop", api.SettingSiteMonthlyLimit, "5MB")
	b.set("till", api.SettingSiteMonthlyLimit, "100MB")
	b.roam("till", 2, 0)
	b.roam("laptop", 1, 4*mb)
	b.roam("laptop", 2, 4*mb, "r2")
	a := b.roam("laptop", 2, 24*mb, "r2")
	require.False(t, a.Standby)
	require.EqualValues(t, 100*mb, a.Limit, "the allowance of its SIM is not that of the shop")
	require.EqualValues(t, 20*mb, b.shop(2).Bill.Total)
}
