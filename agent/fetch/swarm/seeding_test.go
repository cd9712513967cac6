package swarm

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/p2p"
)

func TestSeedingPolicy(t *testing.T) {
	const length = 1000
	cases := map[string]struct {
		settings map[api.SettingKey]string
		given    int64
		age      time.Duration
		metered  bool
		want     p2p.Audience
	}{
		"as it comes":              {given: 1 << 40, age: 1000 * time.Hour, want: p2p.Everybody},
		"a metered link":           {metered: true, want: p2p.Neighbours},
		"a metered link, allowed":  {settings: map[api.SettingKey]string{api.SettingSeedMetered: "true"}, metered: true, want: p2p.Everybody},
		"below the ratio":          {settings: map[api.SettingKey]string{api.SettingSeedRatio: "150"}, given: 1499, want: p2p.Everybody},
		"at the ratio":             {settings: map[api.SettingKey]string{api.SettingSeedRatio: "150"}, given: 1500, want: p2p.Neighbours},
		"in time":                  {settings: map[api.SettingKey]string{api.SettingSeedTime: "1h"}, age: time.Hour - 1, want: p2p.Everybody},
		"too late":                 {settings: map[api.SettingKey]string{api.SettingSeedTime: "1h"}, age: time.Hour, want: p2p.Nobody},
		"allowed, but too late":    {settings: map[api.SettingKey]string{api.SettingSeedTime: "1h", api.SettingSeedMetered: "true"}, age: time.Hour, metered: true, want: p2p.Nobody},
		"the quota does not count": {settings: map[api.SettingKey]string{api.SettingSeedQuota: "1B"}, want: p2p.Everybody},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			l := NewLimits(LimitsConfig{Logger: hclog.NewNullLogger()})
			l.Apply(api.AgentSettings{Values: c.settings})
			require.Equal(t, c.want, l.seedPolicy().audience(c.given, length, c.age, c.metered))
		})
	}
}
