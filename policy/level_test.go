package policy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

func TestOlderClusterGetsNoEarlyDownloads(t *testing.T) {
	p := &Policy{Plan: api.Plan{DownloadEarly: true}}
	require.False(t, p.atLevel(protocol.LevelEarlyDownloads-1).Plan.DownloadEarly)
	require.True(t, p.atLevel(protocol.LevelEarlyDownloads).Plan.DownloadEarly, "the policy itself is unchanged")
}
