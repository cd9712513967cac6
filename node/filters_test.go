package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

func TestHistoryWithoutReads(t *testing.T) {
	t.Parallel()
	r := serveHandlers(t)
	r.Enrol("a1")
	for _, kind := range []api.Kind{api.KindScan, api.KindReboot, api.KindCollectLogs} {
		r.Must(state.TypeCreateRollout, state.CreateRollout{ID: string(kind), Kind: kind, Selector: api.Selector{All: true}})
	}
	require.Len(t, r.State().Commands(api.CommandList{}, "", 10), 3)
	changes := r.State().Commands(api.CommandList{SkipReads: true}, "", 10)
	require.Len(t, changes, 1)
	require.Equal(t, api.KindReboot, changes[0].Kind)
}
