package pkgversion

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMatches(t *testing.T) {
	for installed, want := range map[string]bool{
		"5.6.1": true, "5.6.1-1": true, "1:5.6.1-2.fc41": true, "5.6.1+dfsg-1": true, "5.8+really5.6.1-1": true,
		"5.6.10-1": false, "15.6.1": false, "5.6": false, "5.6.1+really5.4.5-1": false,
	} {
		require.Equal(t, want, Matches(installed, "5.6.1"), installed)
		require.True(t, Matches(installed, installed), installed)
	}
}
