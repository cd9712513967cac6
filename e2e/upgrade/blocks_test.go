//go:build linux

package upgrade

import (
	"encoding/json"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// lastWithoutBlocks is 1.0.0, which knows a patch set only by its name.
const lastWithoutBlocks = "df8abc3d"

// neverOpen is a gate that keeps a rollout running.
const neverOpen = "disk=900TiB"

// publishSet publishes a patch set with one package. It is a plain file, because the lab's agents run on this machine.
func (r released) publishSet(version, pkg string, flags ...string) {
	r.T.Helper()
	file := r.Path("patches.json")
	set := api.PatchSet{Packages: []api.PatchPackage{{Name: pkg, Arch: "all", Version: "2"}}, Removals: []string{version}}
	require.NoError(r.T, os.WriteFile(file, harness.Must(json.Marshal(set)), 0o600))
	r.Run(append([]string{"publish", file, "--name", "patches", "--version", version, "--type", "file", "--deltas", "0"}, flags...)...)
}

// leaveSets leaves a running, a halted and an aborted patch set for the upgrade. The first two have the same package.
func (r released) leaveSets() {
	if r.version != lastWithoutBlocks {
		return
	}
	create := func(id, version string, flags ...string) []string {
		return append([]string{"rollout", "create", "patches", "--version", version, "--to", "label:site=lab", "--wave", "1", "--rollout-id", id}, flags...)
	}
	r.publishSet("2025.1", "openssl")
	r.Run(create("running-set", "2025.1", "--gate", neverOpen)...)
	r.publishSet("2025.2", "bash")
	r.Run(create("aborted-set", "2025.2", "--gate", neverOpen)...)
	r.Run("rollout", "abort", "aborted-set")
	r.publishSet("2025.3", "openssl", "--check", "command:false", "--check-within", "1s")
	_, _, err := r.Try(create("halted-set", "2025.3", "--no-retry", "--watch")...)
	require.Error(r.T, err, "the rollout halts")
}

// checkSets checks that the halt has become a block, and the abort has not.
func (r released) checkSets() {
	if r.version != lastWithoutBlocks {
		return
	}
	r.awaitOutput([]string{"events"}, regexp.MustCompile(`no longer installs openssl 2.* rollout halted-set `))
	require.Contains(r.T, r.Run("rollout", "show", "running-set"), "openssl 2 is blocked, because rollout halted-set has halted")
	_, _, err := r.Try("rollout", "resume", "aborted-set")
	require.Error(r.T, err, "it has nothing to release")
}

// A script that aborts a set, approves the same updates again and rolls them out ends as it did before blocks.
func TestScriptApprovesAgainAfterAnAbort(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	old := harness.ReleasedBinary(t, lastWithoutBlocks)
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "shop"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop")
	for _, step := range []struct{ cli, version string }{{old, "2.0"}, {m.Bin, "3.0"}} {
		m.Bin = step.cli
		s.Release(step.version, harness.Deb{Name: "shop"})
		r.Must("apt-get -q update")
		r.Scan()
		first, second := step.version+".1", step.version+".2"
		s.Approve(first, "--to", "all")
		m.Run("rollout", "create", "patches", "--version", first, "--to", "all", "--gate", neverOpen, "--rollout-id", "first-"+first)
		m.Run("rollout", "abort", "first-"+first)
		s.Approve(second, "--to", "all")
		_, warnings, err := m.Try("rollout", "create", "patches", "--version", second, "--to", "all", "--watch")
		require.NoError(t, err, warnings)
		require.Contains(t, warnings, "installs shop "+step.version+" in spite of a block")
		require.Equal(t, step.version+" install ok installed", r.Dpkg("shop"))
	}
}
