package packages

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/internal/distro/sources"
)

// Nodes find the format of a machine's packages by the name of its manager.
func TestEveryManagerHasAFormat(t *testing.T) {
	for _, m := range managers(&system.System{}) {
		require.Contains(t, sources.OfManager(m.Name()).Managers, m.Name())
	}
}
