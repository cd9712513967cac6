package snapshots

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
)

func TestRestoreNamesWhatItAcceptsAgain(t *testing.T) {
	restored, present := replicatest.New(t), replicatest.New(t)
	for _, id := range []string{"kept", "stolen"} {
		restored.Enrol(id)
		present.Enrol(id)
	}
	require.Empty(t, revived(restored.State(), present.State()))
	token := present.State().Tokens()[0].ID
	present.Must(state.TypeRevokeAgent, state.RevokeAgent{ID: "stolen"})
	present.Must(state.TypeRevokeToken, state.RevokeToken{ID: token})
	require.Equal(t, []string{"redflag agents revoke stolen", "redflag token revoke " + token}, revived(restored.State(), present.State()))
}
