package sites

import (
	"errors"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/net/meter"
)

func (b *books) checkCap(layer, value string) error {
	parsed, err := api.ParseSettingsLayer(layer)
	require.NoError(b.t, err)
	return b.CheckChange(b.t.Context(), api.SettingsChange{Layer: parsed, Values: map[api.SettingKey]string{api.SettingSiteMonthlyLimit: value}})
}

func TestDataCapBesideAVoterIsRefused(t *testing.T) {
	b := newBooks(t, "server", "till")
	b.cfg.Meter = meter.New(nil, func(net.Addr) bool { return true })
	server, _ := b.replica.State().Agent("server")
	b.Polled(t.Context(), &server, "192.168.1.7:4711", &api.Link{Router: "r", Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1}})
	b.poll("till", 1, 0, 0)
	for _, layer := range []string{"agent:server", "region:" + server.Region, "cluster"} {
		require.ErrorContains(t, b.checkCap(layer, "1GB"), "the voting node "+b.replica.ID, layer)
		require.NoError(t, b.checkCap(layer, "0B"), layer)
	}
	refusal, _ := errors.AsType[*api.Error](b.checkCap("cluster", "1GB"))
	require.Contains(t, refusal.Hint, "add a voter outside", "the only voter must keep its vote")
	require.NoError(t, b.checkCap("agent:till", "1GB"))

	b.set("server", api.SettingSiteMonthlyLimit, "0B")
	require.NoError(t, b.checkCap("cluster", "1GB"), "the site of the voter is exempt")
	b.replica.Must(state.TypeEditSettings, state.EditSettings{Layer: "cluster", Values: map[api.SettingKey]string{api.SettingSiteMonthlyLimit: "1GB"}})
	require.Error(t, b.checkCap("agent:server", ""), "the cap of the cluster would apply")
	require.NoError(t, b.CheckOwnVote())

	b.set("server", api.SettingSiteMonthlyLimit, "") // as an earlier version has allowed
	require.ErrorContains(t, b.CheckOwnVote(), "192.168.1.0/24")
	require.NoError(t, b.checkCap("agent:till", "2GB"), "other sites are not affected")
	require.NoError(t, b.checkCap("cluster", "2GB"), "other sites may wait for more")
	require.NoError(t, b.checkCap("cluster", ""))
	require.NoError(t, b.CheckNewVoter("n2", "192.168.1.8:4711"), "a lost voter can be replaced")
	require.ErrorContains(t, b.CheckNewVoter("n2", "192.0.2.1:4711"), "the site 192.0.2.1,")
	require.NoError(t, b.CheckNewVoter("n2", "192.0.2.2:4711"), "the next public address is somebody else's")
}

func TestDataCapForAnAddressIsRefused(t *testing.T) {
	b := newBooks(t, "till")
	b.poll("till", 1, 0, 0)
	require.ErrorContains(t, b.checkCap("label:site=192.0.2.1", "1GB"), "would apply to no machine")
	require.NoError(t, b.checkCap("label:site=192.0.2.1", ""))
	require.NoError(t, b.checkCap("label:site=later", "1GB"))
}
