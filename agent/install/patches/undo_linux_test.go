package patches

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// apt runs a program of apt as an administrator does.
func (b box) apt(t *testing.T, program string, args ...string) string {
	t.Helper()
	dir := b.Path("by", "hand", "apt") // UseApt finds the machine three levels up
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "lists", "partial"), 0o755))
	config := filepath.Join(dir, "apt.conf")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `Dir::State::Lists "%s/lists"; Dir::Cache %[1]q; Dpkg::Options:: "--force-confold";`, dir), 0o600))
	out, err := exec.Command(program, append([]string{"--config-file", config}, args...)...).CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

// drawn is a random history of packages. debs has them by version and name; the patch set has version 2.
type drawn struct {
	debs [4]map[string][]byte
	auto []string
	set  []byte
	// fields has the relations of each package in version 2.
	fields map[string]string
}

func draw(t *testing.T, seed int) (d drawn) {
	t.Helper()
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	approved := map[string]string{}
	d.fields = map[string]string{}
	add := func(name string, first, last int, oldFields, newFields string) {
		names := slices.DeleteFunc(everyConffile(), func(string) bool { return random.IntN(8) > 0 })
		for version := first; version <= last; version++ {
			fields := oldFields
			if version >= 2 {
				fields = newFields
				approved[name] = "2"
			}
			fields = strings.ReplaceAll(fields, "SAME", strconv.Itoa(version))
			if version == 2 {
				d.fields[name] = fields
			}
			files := configured(name, version, names)
			files["DEBIAN/control"] = fmt.Sprintf("Package: %s\nVersion: %d\nArchitecture: all\nMaintainer: m\nDescription: d\n%s\n", name, version, fields)
			if d.debs[version] == nil {
				d.debs[version] = map[string][]byte{}
			}
			d.debs[version][name] = installtest.DebNamed(t, name, strconv.Itoa(version), files)
		}
		if first == 0 && random.IntN(2) == 0 {
			d.auto = append(d.auto, name)
		}
	}
	fates := []func(){
		func() {
			add("grows", 0, 3, "", "Depends: added")
			add("added", 2, 3, "", "")
		},
		func() {
			add("breaks", 0, 3, "", "Conflicts: removed")
			add("removed", 0, 1, "", "")
		},
		func() {
			add("user", 0, 3, "Depends: oldname", "Depends: newname")
			add("oldname", 0, 1, "", "")
			add("newname", 2, 3, "", "Conflicts: oldname\nReplaces: oldname")
		},
		func() { add("plain", 0, 3, "", "") },
	}
	for _, i := range random.Perm(len(fates))[1:] {
		fates[i]()
	}
	siblings := []string{"base"} // each needs exactly its own version of an earlier one
	add("base", 0, 3, "", "")
	for i := range 1 + random.IntN(3) {
		needs := "Depends: " + siblings[random.IntN(len(siblings))] + " (= SAME)"
		siblings = append(siblings, fmt.Sprint("sibling", i))
		add(siblings[i+1], 0, 3, needs, needs)
	}
	d.set = append([]byte(`{"removals":["removed","oldname"],`), installtest.PatchSet(t, approved)[1:]...)
	return d
}

// offer leaves only one version of the packages in the machine's source.
func (d drawn) offer(t *testing.T, b box, version int) {
	t.Helper()
	require.NoError(t, os.RemoveAll(b.Path("pool")))
	for name, deb := range d.debs[version] {
		b.Offer(t, name, strconv.Itoa(version), deb)
	}
}

// machine returns a machine that is due for the patch set.
func (d drawn) machine(t *testing.T) box {
	t.Helper()
	b := newBox(t)
	b.NeedApt(t)
	for version := range 2 {
		d.offer(t, b, version)
		b.Dpkg(t, "--install", "--recursive", b.Path("pool"))
	}
	if len(d.auto) > 0 {
		b.apt(t, "apt-mark", append([]string{"auto"}, d.auto...)...)
	}
	b.administer(t)
	d.offer(t, b, 2)
	return b
}

// TestRollbackIsTheInverse compares a machine that has rolled a set back with one that never had it.
func TestRollbackIsTheInverse(t *testing.T) {
	installtest.UseApt(t)
	for seed := range tier.Size(2, 2, 12) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			d := draw(t, seed)
			b := d.machine(t)
			twin := d.machine(t)
			same := func(when string) {
				require.Equal(t, twin.state(t), b.state(t), when)
				require.Equal(t, twin.apt(t, "apt-mark", "showauto"), b.apt(t, "apt-mark", "showauto"), when)
			}
			b.installAndUndo(t, enginetest.RecordFor(api.InstallPatches, "2", d.set), d.set, seed%2 == 0)
			for name := range d.debs[2] {
				require.Contains(t, installtest.Read(t, b.Path("term.log")), "Setting up "+name+" (2)")
			}
			same("after the rollback")
			for _, m := range []box{b, twin} {
				d.offer(t, m, 3)
				m.apt(t, "apt-get", "update")
				m.apt(t, "apt-get", "-y", "--with-new-pkgs", "upgrade")
			}
			same("after the next upgrade")
		})
	}
}

// TestFailedScriptLeavesDpkgInOrder lets a script of a random package fail, before or after dpkg has unpacked it.
func TestFailedScriptLeavesDpkgInOrder(t *testing.T) {
	installtest.UseApt(t)
	for seed := range tier.Size(2, 2, 40) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			d := draw(t, seed)
			names := slices.Sorted(maps.Keys(d.fields))
			name := names[rand.New(rand.NewPCG(uint64(seed), 1)).IntN(len(names))]
			script := []string{"postinst", "preinst"}[seed%2]
			d.debs[2][name] = failing(t, name, "2", d.fields[name], script)
			b := d.machine(t)
			err := b.Install(t, enginetest.RecordFor(api.InstallPatches, "2", d.set), d.set)
			require.ErrorContains(t, err, name+": no licence")
			require.NotContains(t, b.Packages(t), name+" 2 ", err)
			b.requireInOrder(t)

			d.offer(t, b, 3)
			b.apt(t, "apt-get", "update")
			b.apt(t, "apt-get", "-y", "dist-upgrade")
			require.Contains(t, b.Packages(t), "base 3 installed")
		})
	}
}

func TestRollbackLeavesLaterChanges(t *testing.T) {
	for _, agent := range []string{"current", "1.0.0"} {
		t.Run(agent, func(t *testing.T) {
			b := patchBox(t)
			b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", "shared, spare"))
			for _, name := range []string{"shared", "spare"} {
				b.Offer(t, name, "2.0", installtest.DebNamed(t, name, "2.0", nil))
			}
			r, set := patchSet(t)
			require.NoError(t, b.Install(t, r, set))
			if agent == "1.0.0" {
				store := b.Engine(t).Store
				before, err := store.Previous("app")
				require.NoError(t, err)
				require.NoError(t, os.Remove(store.Files(before, fileUndo)))
			}
			b.InstallByHand(t, needing(t, "fragile", "13", "shared"))
			require.NoError(t, b.RollBack(t))
			require.Equal(t, "fragile 13 installed\nshared 2.0 installed\nsolid 1.0 installed", b.Packages(t))
		})
	}
}

func TestSecondRollbackChangesNothing(t *testing.T) {
	b := patchBox(t)
	first := installtest.PatchSet(t, map[string]string{"fragile": "2.0"})
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallPatches, "2025.1", first), first))
	r, set := patchSet(t)
	require.NoError(t, b.Install(t, r, set))
	require.NoError(t, b.RollBack(t))
	require.Equal(t, api.ErrorNoPrevious, install.ClassOf(b.RollBack(t)))
	require.Equal(t, "fragile 2.0 installed\nsolid 1.0 installed", b.Packages(t))
}

func TestRollbackOfTheRunningKernel(t *testing.T) {
	const (
		old, bad       = "6.1.0-9-amd64", "6.1.0-40-amd64"
		image, modules = "linux-image-" + bad, "linux-modules-extra-" + bad
	)
	for name, want := range map[string]struct {
		runs, says string
		stays      bool
	}{
		"returns":        {runs: old},
		"partial":        {runs: old, says: "could not be restored: fragile"},
		"boots the same": {runs: bad, says: "check its boot loader"},
		"refuses":        {runs: bad, says: "reboot it"},
		"is the last":    {bad, "no longer installed", true},
		"no initrd":      {bad, "no older kernel", true},
		"no restart":     {bad, "allows no reboot", true},
		"deferred":       {bad, "would defer its reboot: a disk asks", true},
		"held":           {bad, "on hold", true},
		"needed":         {bad, "is needed", true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBootBox(t, reboots+"; echo "+bad+" >system/proc/sys/kernel/osrelease")
			b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", image+", "+modules))
			b.Offer(t, image, "2.0", installtest.DebNamed(t, image, "2.0", nil))
			b.Offer(t, modules, "2.0", needing(t, modules, "2.0", image))
			if name == "partial" {
				b.cannotReturn(t, "fragile")
			}
			e, _, err := b.patchDay(t, "2026.1")
			require.NoError(t, err)
			e.Host.RebootCommand[2] += "; echo " + want.runs + " >system/proc/sys/kernel/osrelease"
			set, err := e.Store.Current(api.PatchesArtifact)
			require.NoError(t, err)
			before, err := e.Store.Previous(api.PatchesArtifact)
			require.NoError(t, err)
			start := install.Progress{New: *before, Old: set, IsRollback: true}
			unhealthy := install.Progress{New: *set, Old: before, Stage: install.StageReverting, Cause: &api.Failure{Class: api.ErrorHealth}}
			run := func() error {
				job := &install.Job{Progress: start, NoReboot: name == "no restart", Save: b.Save, Log: hclog.NewNullLogger()}
				if name == "deferred" {
					job.RollbackStaysUp = func() string { return "a disk asks" }
				}
				return e.Run(t.Context(), job)
			}
			switch name {
			case "partial", "no restart":
				start = unhealthy
			case "refuses":
				start, e.Host.RebootCommand[2] = unhealthy, "exit 1"
			case "boots the same": // a retry has nothing left to remove
				require.Equal(t, api.ErrorBoot, install.ClassOf(run()))
			case "is the last":
				require.NoError(t, os.Remove(b.Path("system/boot/vmlinuz-"+old)))
			case "no initrd":
				require.NoError(t, os.Remove(e.Store.Files(before, fileKernel)))
			case "held":
				b.apt(t, "apt-mark", "hold", image)
			case "needed":
				b.InstallByHand(t, needing(t, "driver", "1", image))
			}
			if want.says == "" {
				require.NoError(t, run())
			} else {
				require.ErrorContains(t, run(), want.says)
			}
			require.Equal(t, want.runs, e.Host.Machine.RunningKernel())
			require.Contains(t, b.Packages(t), "solid 1.0 installed")
			if want.stays {
				require.Contains(t, b.Packages(t), image+" 2.0 installed\n"+modules+" 2.0 installed")
			} else {
				require.NotContains(t, b.Packages(t), bad)
			}
		})
	}
}

func TestRollbackOfAnAddedPackage(t *testing.T) {
	for name, want := range map[string]string{
		"manual":   "added 2.0 installed\n" + allOld,
		"partial":  "added 2.0 installed\nfragile 2.0 installed\nsolid 1.0 installed",
		"unpacked": allOld,
	} {
		t.Run(name, func(t *testing.T) {
			b := patchBox(t)
			b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", "added"))
			b.Offer(t, "added", "2.0", installtest.DebNamed(t, "added", "2.0", nil))
			if name == "partial" {
				b.cannotReturn(t, "fragile")
			}
			r, set := patchSet(t)
			require.NoError(t, b.Install(t, r, set))
			switch name {
			case "manual":
				b.apt(t, "apt-mark", "manual", "added")
			case "unpacked": // the old version needs one that is not unpacked yet
				b.Write(t, "old.deb", string(needing(t, "solid", "1.0", "fragile (= 1.0)")))
				b.Dpkg(t, "--unpack", b.Path("old.deb"))
			}
			if name == "partial" {
				require.ErrorContains(t, b.RollBack(t), "could not be restored: fragile 1.0")
			} else {
				require.NoError(t, b.RollBack(t))
			}
			require.Equal(t, want, b.Packages(t))
		})
	}
}

func TestIncompleteRollbackFails(t *testing.T) {
	b := patchBox(t)
	b.cannotReturn(t, "fragile")
	r, set := patchSet(t)
	require.NoError(t, b.Install(t, r, set))
	for range 2 {
		require.Equal(t, api.ErrorNoPrevious, install.ClassOf(b.RollBack(t)))
		require.Equal(t, "fragile 2.0 installed\nsolid 1.0 installed", b.Packages(t))
	}
	e := b.Engine(t)
	cur, err := e.Store.Current("app")
	require.NoError(t, err)
	require.False(t, cur.Unproven, "no follow-up installs the set again")
	require.Error(t, e.CheckInstalled(t.Context(), *cur, hclog.NewNullLogger()), "an operator's rollout does")

	b.InstallByHand(t, installtest.DebNamed(t, "fragile", "1.0", nil))
	require.NoError(t, b.RollBack(t))
}

func TestRollbackOfARebuiltKernel(t *testing.T) {
	const first, rebuilt = "linux-image-6.12.90+deb13-amd64", "linux-image-6.12.90+deb13.1-amd64"
	b := patchBox(t)
	b.InstallByHand(t, installtest.DebNamed(t, first, "1.0", nil))
	b.Offer(t, "solid", "2.0", needing(t, "solid", "2.0", rebuilt))
	b.Offer(t, rebuilt, "2.0", installtest.DebNamed(t, rebuilt, "2.0", nil))
	r, set := patchSet(t)
	require.NoError(t, b.Install(t, r, set))
	require.NoError(t, b.RollBack(t))
	require.Equal(t, "fragile 1.0 installed\n"+first+" 1.0 installed\nsolid 1.0 installed", b.Packages(t))
}
