//go:build linux

package packages

import (
	"bytes"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/agent/fetch/local"
	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/testing/tier"
)

// TestEveryDoubtEndsInTheRightFile upgrades one package again and again, each time with another obstacle.
func TestEveryDoubtEndsInTheRightFile(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	tier.Programs(t, "xz", "zstd")
	m := harness.NewMesh(t)
	m.Found()
	s := harness.NewAptSource(t, harness.Must(net.Listen("tcp", "127.0.0.1:0")))
	m.Run("mirror", "origins", "--allow", s.Host)
	m.Run("settings", "set", "agent.deltas=always")

	// The agent has a small disk, and finds only these two programs.
	programs, disk := t.TempDir(), m.Path("a1", "mirror")
	require.NoError(t, os.Symlink(harness.Must(exec.LookPath("zstd")), filepath.Join(programs, "zstd")))
	xzAfter := func(script string) {
		require.NoError(t, os.WriteFile(filepath.Join(programs, "xz"), []byte("#!/bin/sh\nPATH=/usr/bin:/bin\n"+script+"\nexec xz \"$@\"\n"), 0o755))
	}
	inRebuild := func(script string) { xzAfter("[ ! -e " + disk + "/scratch ] || " + script) } // and not for the probe
	require.NoError(t, os.MkdirAll(disk, 0o700))
	require.NoError(t, unix.Mount("none", disk, "tmpfs", 0, "size=16m"))
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	m.Env = []string{"PATH=" + programs}
	agent := m.Agent("a1", "eu", m.First)
	m.AwaitLog("a1", "settings applied")
	root := harness.NewAptRoot(t, nil, s, m.Bin+" apt-method --socket "+filepath.Join(disk, "socket")+" http", nil)

	version, program := "1", filepath.Join(root.Dir, "usr/bin/app")
	release := func() {
		version += ".1"
		s.Replace("app", version, map[string][]byte{"usr/bin/app": harness.Edition(t, version, 300_000), "usr/lib/app.version": []byte(version)})
		require.NoError(t, root.Apt(t.Context(), "update"))
	}
	// apt returns what the agent has logged meanwhile.
	apt := func(args ...string) string {
		t.Helper()
		before := len(m.Log("a1"))
		require.NoError(t, root.Apt(t.Context(), args...))
		return m.Log("a1")[before:]
	}
	install := func() string {
		t.Helper()
		log := apt("install", "app")
		require.True(t, bytes.Equal(harness.Edition(t, version, 300_000), harness.Must(os.ReadFile(program))))
		return log
	}
	upgrade := func() string { release(); return install() }
	// forget makes the agent lose the current version, so that the next request for it begins anew.
	forget := func() {
		agent.Kill()
		s.Sh("rm -f " + disk + "/$(sha256sum <" + s.Pool("app", version) + " | cut -c-64) " + root.Dir + "/*.deb")
		agent.Start()
		m.Eventually("the agent serves apt", func() bool {
			_, err := local.New(filepath.Join(disk, "socket")).Limit(t.Context())
			return err == nil
		})
	}
	const rebuilt = "content rebuilt from a delta"
	xzAfter("")
	upgrade()
	require.Contains(t, upgrade(), rebuilt)

	require.NoError(t, os.WriteFile(filepath.Join(root.Dir, "usr/lib/app.version"), []byte("changed"), 0o644))
	require.Contains(t, upgrade(), rebuilt, "the delta does without a changed file")
	require.NoError(t, os.WriteFile(program, []byte("changed"), 0o644))
	require.Contains(t, upgrade(), "the delta is too large", "unless it was most of the package")

	require.NoError(t, os.Remove(filepath.Join(programs, "xz")))
	require.Contains(t, upgrade(), "does not have the program")

	xzAfter(`set -- -1`)
	probed := upgrade()
	require.Contains(t, probed, "the xz of this machine writes other bytes")
	require.Equal(t, 1, strings.Count(probed, `"content fetched"`), "the delta has not crossed the link")

	inRebuild(`set -- -1`)
	release()
	require.Contains(t, apt("download", "app"), telemetry.MessageWholeFile, "only the rebuild shows that this xz writes other bytes")
	xzAfter("")
	forget()
	require.Contains(t, install(), "no usable delta", "the pair is not tried again")

	release()
	require.Contains(t, apt("download", "app"), rebuilt)
	swapDeltas(t, m)
	forget()
	log := install()
	require.NotContains(t, log, rebuilt, "the node has sent the delta of another pair")
	require.Contains(t, log, telemetry.MessageWholeFile)

	// crash kills the agent in the middle of a rebuild, and returns the delta that it has left. The package's control
	// files are compressed by then, and its data is not.
	crash := func() (delta string) {
		isControl := "[ $(stat -Lc%s /dev/stdin) -lt 100000 ]"
		awaitPiece := "until ls " + disk + "/interrupted/* | grep -qv temp-; do sleep 0.1; done"
		inRebuild(isControl + " || { " + awaitPiece + "; kill -9 $PPID; }")
		release()
		apt("download", "app")
		<-agent.Done
		xzAfter("")
		records := deltaRecords(m)
		var a deltaproto.Answer
		require.NoError(t, json.Unmarshal(harness.Must(os.ReadFile(records[len(records)-1])), &a))
		return filepath.Join(disk, a.Delta.SHA256)
	}
	crash()
	require.FileExists(t, filepath.Join(disk, "scratch"))
	forget()
	require.NoFileExists(t, filepath.Join(disk, "scratch"))
	pieces := func() []string { return harness.Must(filepath.Glob(filepath.Join(disk, "interrupted", "*", "*"))) }
	require.Len(t, pieces(), 1, "the finished piece outlasts the restart, and no temporary file")
	require.Contains(t, install(), rebuilt, "after kill -9")
	require.Empty(t, pieces())

	delta := crash()
	damaged := harness.Must(os.ReadFile(delta))
	damaged[len(damaged)/2]++
	require.NoError(t, os.WriteFile(delta, damaged, 0o600))
	forget()
	require.Contains(t, apt("download", "app"), telemetry.MessageWholeFile)
	forget()
	require.Contains(t, install(), rebuilt, "a delta that one disk has damaged is still offered")

	inRebuild("cat /dev/zero >>" + filepath.Join(disk, "filler"))
	require.Contains(t, upgrade(), "no space left on device")

	m.Eventually("the operator sees what was saved, and why not more", func() bool {
		out := m.Run("mirror")
		return strings.Contains(out, "deltas saved") && strings.Contains(out, "the machine has no xz or zstd, or too little memory, disk space or time")
	})
}

// deltaRecords returns the files in which the node has the outcomes for pairs, the oldest first.
func deltaRecords(m *harness.Mesh) []string {
	records := harness.Must(filepath.Glob(m.Path("n1", "deltas", "*-3.json")))
	made := func(path string) time.Time { return harness.Must(os.Stat(path)).ModTime() }
	slices.SortFunc(records, func(a, b string) int { return made(a).Compare(made(b)) })
	return records
}

// swapDeltas makes the node offer its first delta for all pairs.
func swapDeltas(t *testing.T, m *harness.Mesh) {
	t.Helper()
	records := deltaRecords(m)
	first := harness.Must(os.ReadFile(records[0]))
	for _, path := range records {
		require.NoError(t, os.WriteFile(path, first, 0o600))
	}
}
