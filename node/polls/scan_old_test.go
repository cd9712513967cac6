package polls

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestTokenOfAnEarlierAgentIsNotStored(t *testing.T) {
	const reported = "https://updates.example.org/update?TOKEN/repodata/repomd.xml"
	inv := &api.Inventory{Problem: "cannot get " + reported, Indexes: []api.PackageIndex{{URL: reported}}}
	dropSecrets(inv)
	require.Equal(t, "https://updates.example.org/update/repodata/repomd.xml", inv.Indexes[0].URL)
	require.NotContains(t, inv.Problem, "TOKEN")
}
