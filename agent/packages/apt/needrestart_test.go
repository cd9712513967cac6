package apt

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
)

func TestChosenModeOfNeedrestartStands(t *testing.T) {
	for _, c := range []struct {
		file, text string
		isChoice   bool
	}{
		{"needrestart.conf", "# Restart mode\n#$nrconf{restart} = 'i';\n$nrconf{restart_d} = '/etc';\n$nrconf{override_rc} = {};\n", false},
		{"needrestart.conf", "# Restart mode\n$nrconf{restart} = 'l';\n", true},
		{"conf.d/shop.conf", "  $nrconf{'restart'}='i'; # ask\n", true},
		{"conf.d/shop.conf.old", "$nrconf{restart} = 'l';\n", false},
	} {
		m := New(&system.System{Root: t.TempDir()})
		path := m.Path("etc/needrestart", c.file)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(c.text), 0o644))
		require.Equal(t, !c.isChoice, slices.Contains(m.installEnv(), "NEEDRESTART_MODE=a"), "%s: %s", c.file, c.text)
	}
}
