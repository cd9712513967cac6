package sites

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestWarnsOfWhatGetsAroundTheAllowance(t *testing.T) {
	b := newBooks(t, "till")
	agent, _ := b.replica.State().Agent("till")
	b.Polled(t.Context(), &agent, "192.0.2.1:4711", &api.Link{Router: "r1", Oversize: 2000 * mb, Meter: api.LinkMeter{Epoch: 1}})
	warnings := func() []string {
		st, _ := b.siteOf(&agent)
		return b.bypassWarnings(st, new(b.describe(st, b.now)), map[string]scan{"till": {zypper: true}})
	}
	require.Len(t, warnings(), 1, "without an allowance or a cap, zypper gets around nothing")
	require.Contains(t, warnings()[0], "raise agent.mirror_quota")
	b.set("till", api.SettingAgentMirror, "3GiB")
	b.set("till", api.SettingSiteMonthlyLimit, "5GB")
	require.Len(t, warnings(), 1)
	require.Contains(t, warnings()[0], "till: zypper")
}
