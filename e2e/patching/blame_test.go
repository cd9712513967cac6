//go:build linux

package patching

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

func namesOf(packages []api.KeptPackage) (names []string) {
	for _, p := range packages {
		names = append(names, p.Name)
	}
	return names
}

// vendorFilesAreWrong is a row of the table in harm_test.go. It has a source in which one file is missing, and two do not match the index.
// The missing one is GRUB, which shim has to wait for.
func vendorFilesAreWrong(t *testing.T) {
	t.Helper()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	var debs []harness.Deb
	for _, name := range []string{"changed", "grub-efi-amd64-signed", "longer", "safe", "shim-signed"} {
		debs = append(debs, harness.Deb{Name: name, Fields: "Homepage: http://" + s.Host + "\n"}) // the shared node must not have its bytes
	}
	s.Release("1.0", debs...)
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install changed grub-efi-amd64-signed longer safe shim-signed")
	s.Release("2.0", debs...)
	s.Sh("cd www/pool; rm grub-*_2*; sed -i 1s/arch/ARCH/ changed_2*; sed -i 1s/arch/archive/ longer_2*")
	r.Must("apt-get -q update")
	r.Scan()
	set := newSet()
	r.Approve(set, "--to", "agent:"+r.Agent, "--no-wait")
	done := r.RollOut("patches", set)
	r.WantState("kept_back", done)
	require.Equal(t, 1, done.Log.Patches.Installed)
	require.ElementsMatch(t, []string{"changed", "grub-efi-amd64-signed", "longer", "shim-signed"}, namesOf(done.Log.Patches.Kept))
	for _, k := range done.Log.Patches.Kept {
		require.Regexp(t, "404|Hash Sum mismatch|unexpected size|may revoke the installed GRUB", k.Reason)
	}
}

// TestSecondRunOfADateSeesAReplacedVersion has a first run that scans and approves nothing.
func TestSecondRunOfADateSeesAReplacedVersion(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	s := harness.NewPatchSource(t, r)
	web := harness.Deb{Name: "web", Fields: "Homepage: http://" + s.Host + "\n"}
	s.Release("1.0", web)
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install web")
	keys := r.DelegatePatchSets("twice", "*-twice")
	run := func(more string) (scans int) {
		file := filepath.Join(keys, "twice.yaml")
		require.NoError(t, os.WriteFile(file, []byte("when: daily UTC\nto: agent:"+r.Agent+"\n"+more), 0o600))
		r.Run("patches", "run", "-f", file, "--keys", keys)
		return len(regexp.MustCompile(`(?m)^scan-\S+-twice `).FindAllString(r.Run("rollout", "list"), -1))
	}
	s.Release("2.0", web)
	r.Must("apt-get -q update")
	for range 2 {
		require.Equal(t, 1, run("except: web\n"))
	}
	s.Sh("rm www/pool/web_2*")
	s.Release("3.0", web)
	r.Must("apt-get -q update")
	require.Equal(t, 2, run(""))
	r.Eventually("the machine has the update", func() bool { return r.Dpkg("web") == "3.0 install ok installed" })
}

// The name is too long for a line of 80 characters, and the script is the one that builds an initramfs.
const (
	longName      = "kernel-with-a-name-that-is-as-long-as-those-of-modules-for-graphics"
	withShell     = "Provides: /bin/sh\n"
	failsUntilFix = withShell + "%posttrans\ntest -e /etc/fixed || { echo 'dracut: No space left on device'; echo cleaning up; exit 1; }\ntouch /etc/built\n"
	onlyWarns     = withShell + "%post\necho 'error: harmless'; echo 'warning: nothing has failed'\n"
)

// TestRPMBlamesOnlyWhatHasFailed goes through the ways in which one package of a set fails with dnf and zypper.
func TestRPMBlamesOnlyWhatHasFailed(t *testing.T) {
	t.Parallel()
	for manager, c := range map[string]struct{ prepare, refresh, install string }{
		"dnf":    {harness.WithDnf, "dnf -qy makecache", "dnf -qy install"},
		"zypper": {harness.WithZypper, "zypper -n --gpg-auto-import-keys refresh", "zypper -n install"},
	} {
		onEachSystem(t, manager, func(t *testing.T, system, _ string) {
			t.Helper()
			if manager == "dnf" {
				tier.Release(t, "each plan takes dnf 4 several seconds, and TestHarm has its failed script")
			}
			harness.NeedPrivateRoots(t)
			s := harness.NewRPMSource(t)
			r := harness.NewPrivateSystem(harness.SharedNode(t), nil, cmp.Or(system, "/"), fmt.Sprint("rpm", setsMade.Add(1)), "--swarm-listen", "127.0.0.1:0")
			sizes := map[string]int{"changed": 1, "gone": 1, "large": 1, "safe": 1, longName: 1}
			s.Publish("1.0", sizes)
			s.Use(r)
			r.Allow(s.Host)
			r.Must("mkdir /usr/share/large && mount -t tmpfs -o size=200k small /usr/share/large")
			r.Must(c.prepare + "; " + c.refresh + " && " + c.install + " changed gone large safe " + longName)
			sizes["large"] = 1 << 20
			s.Preamble = map[string]string{longName: failsUntilFix, "safe": onlyWarns}
			s.Publish("2.0", sizes)
			s.Sh("rm www" + s.RPM("gone", "2.0") + "; sed -i s/changed/CHANGED/ www" + s.RPM("changed", "2.0"))
			r.Must(c.refresh)
			r.Scan()
			approve := func(only string) string {
				set := newSet()
				r.Approve(set, "--only", only, "--to", "agent:"+r.Agent, "--no-wait", "--rehearse-within", "0s")
				return set
			}
			fails := func(set, name, words string) {
				failed := r.RollOut("patches", set)
				r.WantState("failed", failed)
				require.Regexp(t, name+": .*"+words, failed.Failure.Message)
				require.Equal(t, []string{name}, namesOf(failed.Log.Patches.Failed))
			}

			const scriptSays = "No space left on device; cleaning up; .*%posttrans"
			withScript := approve("changed,gone,safe," + longName)
			fails(approve("large,safe"), "large", "needs .* on the /usr/share/large filesystem")
			fails(withScript, longName, scriptSays)
			fails(withScript, longName, scriptSays) // a retry must not take the installed version for good

			r.Must("touch /etc/fixed")
			done := r.RollOut("patches", withScript)
			r.WantState("kept_back", done)
			r.Must("test -e /etc/built")
			require.ElementsMatch(t, []string{"changed", "gone"}, namesOf(done.Log.Patches.Kept))
			require.Equal(t, "changed-1.0 gone-1.0 "+longName+"-2.0 large-1.0 safe-2.0", rpms(r))
		})
	}
}

// TestKernelWhoseScriptFailsIsRemovedWithRPM has a kernel with all its files, which the next boot would start without a trial.
func TestKernelWhoseScriptFailsIsRemovedWithRPM(t *testing.T) {
	t.Parallel()
	onEachSystem(t, "zypper", func(t *testing.T, system, set string) {
		t.Helper()
		r, s := kernelMachine(t, "zypper", system)
		s.Preamble["kernel-core"] += withShell + "%posttrans\necho image >/boot/vmlinuz-3.0-1.noarch; echo 'dkms: no driver'; exit 1\n" +
			"%postun\nrm /boot/vmlinuz-3.0-1.noarch\n"
		s.Publish("3.0", map[string]int{"kernel-core": 1, "tool": 1})
		r.Must("zypper -n refresh")
		r.Scan()
		r.Approve(set, "--only", "kernel-core,tool", "--to", "agent:"+r.Agent, "--no-wait", "--rehearse-within", "0s")
		command := r.RollOut("patches", set)
		r.WantState("rolled_back", command)
		require.Equal(t, []string{"kernel-core"}, namesOf(command.Log.Patches.Failed))
		require.Equal(t, "kernel-core-1.0 kernel-modules-1.0 shop-1.0 tool-1.0", rpms(r))
	})
}
