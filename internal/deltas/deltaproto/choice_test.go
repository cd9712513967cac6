package deltaproto

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"redflag/api"
)

const (
	mbit   = 125_000
	plenty = 8 << 30
)

func TestFormOfAMachine(t *testing.T) {
	smallest := CompactWithin(plenty)
	for name, tc := range map[string]struct {
		change func(*Choice)
		want   Form
	}{
		"1 Mbit/s":                 {func(*Choice) {}, smallest},
		"a noisy measurement":      {func(c *Choice) { c.Slowness = 1.9 }, smallest},
		"2 Mbit/s":                 {func(c *Choice) { c.Speed = 2 * mbit }, Quick},
		"2 Mbit/s, fast processor": {func(c *Choice) { c.Speed = 2 * mbit; c.Slowness = 0.3 }, smallest},
		"too fast for any delta":   {func(c *Choice) { c.Speed = 100 * mbit }, smallest},
		"slow processor":           {func(c *Choice) { c.Slowness = 5 }, Quick},
		"slow processor, metered":  {func(c *Choice) { c.Slowness = 5; c.Metered = true }, smallest},
		"slow processor, always":   {func(c *Choice) { c.Slowness = 5; c.Mode = api.DeltasAlways }, smallest},
		"little memory":            {func(c *Choice) { c.Memory = 320 << 20 }, Compact},
		"hardly any memory":        {func(c *Choice) { c.Memory = 50 << 20 }, Quick},
	} {
		c := Choice{Speed: mbit, Memory: plenty, Zstd: true}
		tc.change(&c)
		assert.Equal(t, tc.want, c.Form(), name)
	}
	withoutZstd := Choice{Memory: plenty}.Form().Memory()
	assert.Positive(t, withoutZstd)
	assert.Less(t, withoutZstd, smallest.Memory())
}

func TestFormOfAPayload(t *testing.T) {
	assert.True(t, Choice{Memory: plenty, Speed: mbit}.PrefersCompact(66e6, 5e6))
	assert.False(t, Choice{Memory: plenty, Speed: 100 * mbit}.PrefersCompact(66e6, 5e6))
	assert.True(t, Choice{Memory: plenty, Speed: 100 * mbit, Metered: true}.PrefersCompact(66e6, 5e6))
	assert.False(t, Choice{Memory: plenty, Metered: true}.PrefersCompact(66e6, 0))
}

func TestClaimsGiveFewForms(t *testing.T) {
	for claim, want := range map[Form]Form{
		"": Quick, "../x": Quick, "compact-1": Compact, "compact--9": Compact, "compact-/x": Compact,
		"compact-99999": CompactWithin(plenty), CompactWithin(plenty): CompactWithin(plenty),
	} {
		assert.Equal(t, want, claim.Known(), claim)
	}
}
