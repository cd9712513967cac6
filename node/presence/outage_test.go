package presence

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOutageWait(t *testing.T) {
	type values = map[api.SettingKey]string
	for _, c := range []struct {
		set  values
		want time.Duration
	}{
		{nil, 12 * time.Hour},
		{values{api.SettingOutageWait: "0s"}, 0},
		{values{api.SettingOutageWait: "2h"}, 2 * time.Hour},
		{values{api.SettingLostAfter: "1h"}, 12 * time.Hour},
		{values{api.SettingLostAfter: "10m"}, 0},
		{values{api.SettingLostAfter: "10m", api.SettingOutageWait: "12h"}, 12 * time.Hour},
	} {
		require.Equal(t, c.want, outageWait(api.Settings{Values: c.set}), c.set)
	}
}
