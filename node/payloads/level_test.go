package payloads

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestInstallsWaitForAllNodes(t *testing.T) {
	require.NoError(t, checkLevel(nil, 1))
	for how, level := range map[*api.Install]int{
		{Type: api.InstallRAUC}:                    9,
		{Type: api.InstallMSI}:                     9,
		{Type: api.InstallEXE, Product: "Browser"}: 9,
		{Type: api.InstallMSI, Product: "Browser"}: 10,
	} {
		require.ErrorContains(t, checkLevel(how, level-1), "too old", how)
		require.NoError(t, checkLevel(how, level), how)
	}
}
