package ownversion

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/trust"
)

func TestNamesAreThoseOfReleasedAgents(t *testing.T) {
	require.Equal(t, "0.0.0-machine.1-2.3-rc1", Adopted("1:2.3~rc1"))
	require.Equal(t, "0.0.0-machine.before.2026-12", Before("2026-12"))
	set, ok := SetAfter(Before("2026-12"))
	require.True(t, ok)
	require.Equal(t, "2026-12", set)
}

func TestAgentAtLeast(t *testing.T) {
	for printed, want := range map[string]bool{
		"1.1.0": true, "1.10.0": true, "1.1.0.20270105093000+g1a2b3c4d": true,
		"1.0.0": false, "1.1.0-rc.1": false, "993e4e2": false, "unknown": false, "": false,
	} {
		require.Equal(t, want, AgentAtLeast(printed, "1.1.0"), printed)
	}
}

// What was there before the first package of ours can be gone back to, and any
// version may follow.
func TestAdoptedVersionIsOlderThanAll(t *testing.T) {
	for _, next := range []string{"2.1", "v1.4", "1.5.0-rc.1+abc", "0.0.1"} {
		order, err := trust.CompareVersions(next, Adopted(next))
		require.NoError(t, err, next)
		require.Equal(t, 1, order, next)
	}
}

func TestIsAhead(t *testing.T) {
	for _, c := range []struct {
		version, node string
		ahead         bool
	}{
		{"2.1.0-1", "2.1.0", false},
		{"2.1.0-2", "2.1.0.20270105093000+g1a2b3c4d", false},
		{"2.9.0-1", "2.10.0", false},
		{"2.1.1-1", "2.1.0", true},
		{"2.1.0.20270105093000+g1a2b3c4d-1", "2.1.0", true},
		{"2.1.0-1", "", true},
		{"2.1.0-1", "9a2b3c4", true},
		{"1:2.0~rc1-1", "2.1.0", true},
	} {
		require.Equal(t, c.ahead, IsAhead("redflag", c.version, c.node), "%+v", c)
	}
	require.False(t, IsAhead("openssl", "9.0.0-1", "2.1.0"))
}
