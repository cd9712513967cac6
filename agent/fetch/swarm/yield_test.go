package swarm

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/yield"
	"redflag/api"
)

func TestWhatYields(t *testing.T) {
	type values = map[api.SettingKey]string
	for _, c := range []struct {
		set  values
		want yield.Mode
	}{
		{nil, yield.Downloads},
		{values{api.SettingAgentUpload: "1mbit"}, yield.Downloads},
		{values{api.SettingAgentYield: "false"}, yield.Off},
		{values{api.SettingAgentDownload: "1mbit"}, yield.Off},
		{values{api.SettingSiteDownload: "1mbit"}, yield.Off},
		{values{api.SettingSiteDownload: "1mbit", api.SettingAgentYield: "true"}, yield.Strict},
	} {
		l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
		l.Apply(api.NewAgentSettings(api.Settings{Values: c.set}))
		require.Equal(t, c.want, l.yielding().Mode(), "%v", c.set)
	}
}

func TestByDefaultOnlyTheLinkOfTheSiteYields(t *testing.T) {
	l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
	l.setOtherTraffic(yield.RateLimits{Down: 100_000})
	require.Equal(t, api.Rate(100_000), l.download.Rate())
	require.Equal(t, api.Unlimited, l.siteDownload.Rate())
	require.Equal(t, api.Unlimited, l.insideDownload.Rate())
	require.Equal(t, api.Unlimited, l.Download(), "a package manager would keep the limit of this moment")
}
