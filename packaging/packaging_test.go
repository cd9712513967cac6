package packaging

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// TestUnitsVerify has systemd read the units. The binary is another one: the
// units name one that only an installed package brings.
func TestUnitsVerify(t *testing.T) {
	tier.Programs(t, "systemd-analyze")
	for _, name := range []string{AgentUnit, NodeUnit, BackupUnit, BackupTimer, NotifyUnit, StandbyUnit, PatchesUnit, PatchesTimer, UsersUnit} {
		unit, err := Unit(name, "/bin/true")
		require.NoError(t, err)
		require.NotContains(t, unit, packagedBinary)
		path := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(path, []byte(unit), 0o644))
		if name == AgentUnit {
			drop, err := Unit(AgentSystem, "/bin/true")
			require.NoError(t, err)
			require.NoError(t, os.Mkdir(path+".d", 0o755))
			require.NoError(t, os.WriteFile(filepath.Join(path+".d", "system.conf"), []byte(drop), 0o644))
		}
		output, err := exec.Command("systemd-analyze", "verify", "--man=no", path).CombinedOutput()
		require.NoError(t, err, string(output))
		require.Empty(t, string(output))
	}
}

// TestDropInLiftsTheWholeSandbox checks that the drop-in lifts every restriction of the agent's sandbox:
// each one would break the script of some package.
func TestDropInLiftsTheWholeSandbox(t *testing.T) {
	unit, err := Unit(AgentUnit, packagedBinary)
	require.NoError(t, err)
	drop, err := Unit(AgentSystem, packagedBinary)
	require.NoError(t, err)
	_, sandbox, _ := strings.Cut(unit, "# This sandbox")
	sandbox, _, _ = strings.Cut(sandbox, "[Install]")
	options := 0
	for line := range strings.Lines(sandbox) {
		if option, _, ok := strings.Cut(line, "="); ok {
			options++
			require.Contains(t, drop, "\n"+option+"=")
		}
	}
	require.Greater(t, options, 15)
}

// With SELinux, systemd may create a state directory, but neither move one nor change the owner of every file in it.
func TestSystemdNeedNotChangeFilesThatRootHasWritten(t *testing.T) {
	names, err := fs.Glob(files, "*.service")
	require.NoError(t, err)
	for _, name := range names {
		unit, err := Unit(name, packagedBinary)
		require.NoError(t, err)
		require.NotContains(t, unit, "\nDynamicUser=", name)
		if name != NodeUnit && name != PatchesUnit {
			continue
		}
		require.NotRegexp(t, `(?m)^(State|Cache)Directory=`, unit)
		user := regexp.MustCompile(`(?m)^User=(.+)$`).FindStringSubmatch(unit)
		require.NotNil(t, user, name)
		require.Contains(t, unit, " own-directory "+user[1]+" /var/lib/"+strings.TrimSuffix(name, ".service")+"\n")
		users, err := Unit(UsersUnit, packagedBinary)
		require.NoError(t, err)
		require.Contains(t, users, "'u "+user[1]+" ")
	}
}
