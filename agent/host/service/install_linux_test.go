package service

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// TestFiles validates each kind of file with the program that reads it. The tests of make test-platforms
// run the scripts.
func TestFiles(t *testing.T) {
	runFrom(t, "/bin/true")
	for manager, check := range map[string][]string{"systemd": {"systemd-analyze", "verify", "--man=no"}, "openrc": {"sh", "-n"}, "script": {"sh", "-n"}} {
		t.Run(manager, func(t *testing.T) {
			dir := t.TempDir()
			_, err := Install(t.Context(), Options{Init: manager, Dir: dir, DataDir: "/data/redflag", NoStart: true})
			require.NoError(t, err)
			files, _ := filepath.Glob(filepath.Join(dir, Name+"*"))
			require.Len(t, files, 1)
			text, err := os.ReadFile(files[0])
			require.NoError(t, err)
			require.Contains(t, string(text), "/data/redflag")
			require.NotRegexp(t, "/var/lib|StateDirectory|/usr/bin/redflag", string(text))
			require.NoError(t, os.WriteFile(files[0], append(text, "# edited\n"...), 0o600))
			again, err := Install(t.Context(), Options{Init: manager, Dir: dir, NoStart: true})
			require.NoError(t, err)
			require.Contains(t, again.Done, files[0]+".bak")
			rewritten, _ := os.ReadFile(files[0])
			require.Equal(t, string(text), string(rewritten), "the data directory stays")
			if check[0] != "sh" {
				tier.Programs(t, check[0])
			}
			output, err := exec.Command(check[0], append(check[1:], files[0])...).CombinedOutput()
			require.Empty(t, string(output))
			require.NoError(t, err)
		})
	}
}

func TestRefusedOptions(t *testing.T) {
	for _, o := range []Options{{Init: "runit"}, {Init: "script", DataDir: "data"}, {Init: "openrc", DataDir: "/my data"}} {
		o.Dir, o.NoStart = t.TempDir(), true
		_, err := Install(t.Context(), o)
		require.Error(t, err)
		require.NoFileExists(t, filepath.Join(o.Dir, Name))
	}
}

func runFrom(t *testing.T, binary string) {
	t.Helper()
	executable = func() (string, error) { return binary, nil }
	t.Cleanup(func() { executable = ownPath })
}

func TestPathsThatTheUnitHides(t *testing.T) {
	for binary, data := range map[string]string{
		"/tmp/redflag": "", "/var/tmp/redflag": "", "/root/redflag": "", "/home/ops/bin/redflag": "", "/usr/bin/redflag": "/home/redflag",
	} {
		runFrom(t, binary)
		o := Options{Init: "systemd", Dir: t.TempDir(), DataDir: data, NoStart: true}
		_, err := Install(t.Context(), o)
		require.ErrorContains(t, err, "its sandbox hides", binary)
		require.NoFileExists(t, filepath.Join(o.Dir, Name+".service"))
		for _, o.System = range []bool{true, false} { // the drop-in stays
			_, err = Install(t.Context(), o)
			require.NoError(t, err, binary)
		}
	}
}
