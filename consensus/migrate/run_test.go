package migrate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOnlyTheNodeWithTheStoredKeyMigrates(t *testing.T) {
	t.Parallel()
	report := Report{nodes: []api.Node{{ID: "n1", KeyID: "founder"}, {ID: "n2", KeyID: "second"}}}
	require.NoError(t, report.CheckKey("n1", "founder", "data"))
	for _, key := range []string{"replacement", "second"} {
		require.Equal(t, api.CodeConflict, api.CodeOf(report.CheckKey("n1", key, "data")), key)
	}
}
