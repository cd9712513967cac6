package fleet

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestEffectiveLayersOfAFreeze(t *testing.T) {
	for _, c := range []struct {
		layers []string
		value  string
		first  int
	}{
		{[]string{"2027-01-01", "2027-02-02"}, "2027-01-01; 2027-02-02", 0},
		{[]string{"2027-01-01", ";"}, "", 1},
		{[]string{"2027-01-01", ";", "2027-01-01", "2027-02-02"}, "2027-01-01; 2027-02-02", 1},
	} {
		e := api.SettingExplained{Key: api.SettingFreeze, Value: c.value}
		for _, v := range c.layers {
			e.Layers = append(e.Layers, api.SettingValue{Value: v})
		}
		require.Equal(t, c.first, firstEffective(e), c)
	}
}
