//go:build linux

package packages

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/tier"
)

// pathWithZstd returns the environment of a process whose zstd gets one more option, and so acts like another version.
func pathWithZstd(t *testing.T, option string) []string {
	t.Helper()
	dir := t.TempDir()
	script := fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\" %s\n", harness.Must(exec.LookPath("zstd")), option)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "zstd"), script, 0o755))
	return []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
}

func TestMachineProvesItsOwnZstd(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	tier.Programs(t, "zstd")
	m := harness.NewMesh(t)
	m.Env = pathWithZstd(t, "-7")
	m.Found()
	s := harness.NewAptSource(t, harness.Must(net.Listen("tcp", "127.0.0.1:0")))
	s.Compress = "-Zzstd -z19"
	m.Run("mirror", "origins", "--allow", s.Host)
	m.Run("settings", "set", "agent.deltas=always")
	names := []string{"one", "two", "three", "four", "five"}
	// upgrade installs two versions of all packages on a new machine, and returns what its agent has logged for the second.
	upgrade := func(agent, option, series string) string {
		m.Env = pathWithZstd(t, option)
		m.Agent(agent, "eu", m.First)
		m.AwaitLog(agent, "settings applied")
		root := harness.NewAptRoot(t, nil, s, m.Bin+" apt-method --socket "+m.Path(agent, "mirror", "socket")+" http", nil)
		before := 0
		for _, version := range []string{series + ".1", series + ".2"} {
			for _, name := range names {
				s.Replace(name, version, map[string][]byte{"usr/bin/" + name: harness.Edition(t, name+version, 300_000)})
			}
			require.NoError(t, root.Apt(t.Context(), "update"))
			before = len(m.Log(agent))
			require.NoError(t, root.Apt(t.Context(), append([]string{"install"}, names...)...))
		}
		return m.Log(agent)[before:]
	}

	const rebuilt = "content rebuilt from a delta"
	log := upgrade("like-the-source", "", "1")
	require.Equal(t, len(names), strings.Count(log, rebuilt), log)

	log = upgrade("unlike-both", "-8", "2")
	require.NotContains(t, log, rebuilt)
	require.Equal(t, 2, strings.Count(log, "other bytes than that of the package's source"), "only three have cost a delta: %s", log)
	require.NotContains(t, m.Log("n1"), telemetry.MessageDeltaWithdrawn, "it may be good for other machines")
}
