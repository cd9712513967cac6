package deltas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

func TestEstimateCountsNoDeltaThatOnlySomeMachinesCanApply(t *testing.T) {
	const xzLevel6, zstd, xzLevel9 = 1, 6, 34
	madeWith := func(probes ...rebuild.Probe) outcome {
		return outcome{Answer: deltaproto.Answer{Outcome: deltaproto.Ready, Delta: api.Content{Size: 5000}, Probes: probes}}
	}
	d := new(Deltas)
	d.ahead.pairs = map[pair]outcome{
		{result: "chromium", form: deltaproto.Quick}: madeWith(rebuild.Probe{Coder: xzLevel6, Sum: "1"}),
		{result: "chrome", form: deltaproto.Quick}:   madeWith(rebuild.Probe{Coder: xzLevel9, Sum: "1"}),
		{result: "trial", form: deltaproto.Quick}:    madeWith(rebuild.Probe{Coder: zstd, Wrong: "1"}),
	}

	sizes := d.Sizes([]Step{{Result: "chromium"}, {Result: "chrome"}, {Result: "trial"}})

	require.EqualValues(t, 5000, sizes[0].Of(deltaproto.Quick))
	require.Zero(t, sizes[1].Of(deltaproto.Quick))
	require.Zero(t, sizes[2].Of(deltaproto.Quick))

	var forecast api.DeltaForecast
	for _, o := range d.ahead.pairs {
		count(&forecast, 8000, []deltaproto.Answer{o.Answer})
	}
	require.Equal(t, api.DeltaForecast{Deltas: 1, Saved: 3000, ForSome: 2}, forecast, "the preview agrees with the estimate")
}
