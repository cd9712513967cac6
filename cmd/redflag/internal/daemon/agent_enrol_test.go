package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAllowRebootKeepsTheRestOfTheFile(t *testing.T) {
	for before, after := range map[string]string{
		"# Whether\n#allow-reboot: true\n#os-updates: true\n": "# Whether\nallow-reboot: true\n#os-updates: true\n",
		"#allow-reboot: true\nallow-reboot: false":            "allow-reboot: true\n",
		"region: eu": "region: eu\nallow-reboot: true\n",
	} {
		path := filepath.Join(t.TempDir(), "agent.yaml")
		require.NoError(t, os.WriteFile(path, []byte(before), 0o600))
		require.NoError(t, switchOn(path, "allow-reboot"))
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, after, string(got))
	}
}
