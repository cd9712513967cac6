package deltas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

func TestEstimateCountsNoDeltaThatOnlySomeMachinesCanApply(t *testing.T) {
	const xzLevel6, xzLevel9 = 1, 34
	madeWith := func(coder int) outcome {
		probes := []rebuild.Probe{{Coder: coder}}
		return outcome{Answer: deltaproto.Answer{Outcome: deltaproto.Ready, Delta: api.Content{Size: 5000}, Probes: probes}}
	}
	d := new(Deltas)
	d.ahead.pairs = map[pair]outcome{
		{result: "chromium", form: deltaproto.Quick}: madeWith(xzLevel6),
		{result: "chrome", form: deltaproto.Quick}:   madeWith(xzLevel9),
	}

	sizes := d.Sizes([]Step{{Result: "chromium"}, {Result: "chrome"}})

	require.EqualValues(t, 5000, sizes[0].Of(deltaproto.Quick))
	require.Zero(t, sizes[1].Of(deltaproto.Quick))
}
