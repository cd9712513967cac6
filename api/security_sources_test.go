package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecuritySources(t *testing.T) {
	const value = "dl.example.com/linux/chrome, https://rpm.example.org:8443/"
	require.NoError(t, checkSecuritySources(value))
	sent := NewAgentSettings(Settings{Values: map[SettingKey]string{SettingSecuritySources: value}})
	require.Len(t, Settings{Values: sent.Values}.SecuritySources(), 2)
	for _, bad := range []string{"/linux", "*.example.com", "me:secret@example.com", "ftp://example.com", "example.com/dists/stable"} {
		require.Error(t, checkSecuritySources(bad), bad)
	}
}
