//go:build linux

package patches

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

// needing returns a package with dependencies.
func needing(t *testing.T, name, version, depends string) []byte {
	t.Helper()
	return installtest.DebNamed(t, name, version, map[string]string{
		"DEBIAN/control": "Package: " + name + "\nVersion: " + version + "\nArchitecture: all\nDepends: " + depends + "\nMaintainer: nobody <nobody@example.invalid>\nDescription: a probe\n",
	})
}

// A machine has the package dev, which needs exactly the version of lib that is installed. Nobody
// approved a change of dev.
func TestPatchSetChangesNothingElse(t *testing.T) {
	for name, tc := range map[string]struct {
		newDev   bool // the source has a version of dev for the new lib
		removals []string
		cause    api.KeptCause
		reason   string
		want     string
	}{
		"dev has to come along": {newDev: true, cause: api.KeptNeeds, reason: "needs dev 2.0; approve that too", want: "dev 1.0 installed\nlib 1.0 installed\nsolid 2.0 installed"},
		"dev would be removed":  {cause: api.KeptRemoves, reason: "dev would be removed", want: "dev 1.0 installed\nlib 1.0 installed\nsolid 2.0 installed"},
		"dev may be removed":    {removals: []string{"dev"}, want: "lib 2.0 installed\nsolid 2.0 installed"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBox(t)
			b.NeedApt(t)
			installtest.UseApt(t)
			for _, version := range []string{"1.0", "2.0"} {
				b.Offer(t, "lib", version, namedDeb(t, "lib", version, "exit 0"))
				b.Offer(t, "solid", version, namedDeb(t, "solid", version, "exit 0"))
			}
			b.Offer(t, "dev", "1.0", needing(t, "dev", "1.0", "lib (= 1.0)"))
			if tc.newDev {
				b.Offer(t, "dev", "2.0", needing(t, "dev", "2.0", "lib (= 2.0)"))
			}
			b.Dpkg(t, "--install", b.Path("pool", "lib_1.0.deb"), b.Path("pool", "solid_1.0.deb"), b.Path("pool", "dev_1.0.deb"))
			var set api.PatchSet
			require.NoError(t, json.Unmarshal(installtest.PatchSet(t, map[string]string{"lib": "2.0", "solid": "2.0"}), &set))
			set.Removals = tc.removals
			payload, err := json.Marshal(set)
			require.NoError(t, err)
			r := enginetest.RecordFor(api.InstallPatches, "2026.1", payload)
			require.NoError(t, b.Install(t, r, payload))
			require.Equal(t, tc.want, b.Packages(t))

			result := b.result(t)
			if tc.cause == "" {
				require.Empty(t, result.Kept)
				require.Equal(t, "dev", result.Removals[0].Name)
				return
			}
			require.Equal(t, []api.KeptPackage{{Name: "lib", Arch: "all", Installed: "1.0", Version: "2.0", Cause: tc.cause, Reason: tc.reason}}, result.Kept)
			require.Equal(t, 1, result.Installed)
		})
	}
}

// Somebody has left a package half-installed. It makes apt fail, but the set must not remove it.
func TestPatchSetLeavesABrokenPackageAlone(t *testing.T) {
	b := patchBox(t)
	b.Offer(t, "stuck", "1.0", namedDeb(t, "stuck", "1.0", "echo no licence; exit 1"))
	b.Dpkg(t, "--unpack", b.Path("pool", "stuck_1.0.deb"))
	r, set := patchSet(t)
	require.ErrorContains(t, b.Install(t, r, set), "stuck: no licence")
	require.Equal(t, allNew+"\nstuck 1.0 half-configured", b.Packages(t))
}
