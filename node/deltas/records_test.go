package deltas

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

func TestEarlierAgentsGetOnlyWhatTheyKnow(t *testing.T) {
	earlier, today := &deltaproto.Request{}, &deltaproto.Request{Version: rebuild.Version}
	for _, forAll := range []bool{false, true} {
		rs := records{t.TempDir()}
		require.NoError(t, rs.add(today, record{forAll: forAll}))
		_, ok := rs.get(keyOf(earlier))
		require.Equal(t, forAll, ok)
	}
	rs := records{t.TempDir()}
	require.NoError(t, rs.add(earlier, record{forAll: true}))
	_, ok := rs.get(keyOf(today))
	require.False(t, ok, "it has no probes, and its jars are closed")

	closed := &rebuild.Made{Closed: 90}
	require.Equal(t, deltaproto.Compressor, outcomeOf(today, closed, 95, 100))
	require.Equal(t, deltaproto.NoGain, outcomeOf(earlier, closed, 95, 100), "it would count an unknown outcome as a failure")
	require.Equal(t, deltaproto.NoGain, outcomeOf(today, &rebuild.Made{}, 95, 100))
}
