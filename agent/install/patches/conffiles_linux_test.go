package patches

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

// histories have the default of a configuration file in the versions 0 to 3 of its package, or "-" if a version lacks
// the file. Version 2 is the one that is rolled back.
var histories = []string{"aaaa", "aabb", "aaba", "aaab", "a---", "aa--", "aa-a", "--aa", "a-bb"}

// edits are what an administrator does to a configuration file.
var edits = []string{"untouched", "edited", "deleted", "linked", "masked"}

// everyConffile returns a file name for each history with each edit.
func everyConffile() (names []string) {
	for _, history := range histories {
		for _, edit := range edits {
			names = append(names, history+"."+edit)
		}
	}
	// dpkg forgets a deleted obsolete file at any install of its package.
	return slices.DeleteFunc(names, func(name string) bool { return name == "a-bb.deleted" })
}

// configured returns the files of one version of a package that has these configuration files in /etc/dir.
func configured(dir string, version int, names []string) map[string]string {
	files := map[string]string{}
	for _, name := range names {
		if name[version] != '-' {
			files["etc/"+dir+"/"+name] = name[version : version+1]
			files["DEBIAN/conffiles"] += "/etc/" + dir + "/" + name + "\n"
		}
	}
	return files
}

// administer treats each configuration file as its name says.
func (b box) administer(t *testing.T) {
	t.Helper()
	paths, err := filepath.Glob(b.Path("root/etc/*/*"))
	require.NoError(t, err)
	for _, path := range paths {
		switch filepath.Ext(path) {
		case ".edited":
			require.NoError(t, os.WriteFile(path, []byte("mine"), 0o600))
			require.NoError(t, os.Chmod(path, 0o640))
		case ".deleted":
			require.NoError(t, os.Remove(path))
		case ".linked", ".masked":
			require.NoError(t, os.Rename(path, path+".target"))
			require.NoError(t, os.Symlink(filepath.Base(path)+".target", path))
		}
		if filepath.Ext(path) == ".masked" {
			require.NoError(t, os.Truncate(path, 0))
		}
	}
}

// state lists the files outside /var, the installed versions, and dpkg's checksums of the defaults that these ship.
func (b box) state(t *testing.T) string {
	t.Helper()
	var lines []string
	require.NoError(t, fs.WalkDir(os.DirFS(b.Path("root")), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasPrefix(path, "var/") {
			return err
		}
		info, err := d.Info()
		require.NoError(t, err)
		lines = append(lines, path+" "+info.Mode().String()+" "+installtest.Read(t, b.Path("root", path)))
		return nil
	}))
	out, err := exec.Command("dpkg-query", "--root="+b.Path("root"), "--show", "--showformat=${db:Status-Status} ${Package} ${Version}\n${Conffiles};").Output()
	require.NoError(t, err)
	for entry := range strings.SplitSeq(string(out), ";") {
		if !strings.HasPrefix(entry, "config-files") {
			lines = append(lines, strings.Split(entry, "\n")...)
		}
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" || strings.HasSuffix(line, " obsolete") })
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// installAndUndo rolls an install back by command, or by a health check that fails.
func (b box) installAndUndo(t *testing.T, r versions.Record, payload []byte, byCommand bool) {
	t.Helper()
	if byCommand {
		require.NoError(t, b.Install(t, r, payload))
		require.NoError(t, b.RollBack(t))
		return
	}
	r.Install.Checks = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}
	r.Install.CheckWithin = 1
	enginetest.RequireRolledBack(t, b.Install(t, r, payload))
}

// webBox has version 1 of a package with every kind of configuration file. Its source offers version 2.
func webBox(t *testing.T) (b box, debs [][]byte) {
	t.Helper()
	b = newBox(t)
	b.NeedApt(t)
	for i, version := range []string{"0", "1", "2", "3"} {
		debs = append(debs, installtest.DebNamed(t, "web", version, configured("web", i, everyConffile())))
	}
	b.InstallByHand(t, debs[0])
	b.InstallByHand(t, debs[1])
	b.administer(t)
	b.Offer(t, "web", "2", debs[2])
	return b, debs
}

// dpkg leaves a .dpkg-dist file wherever it would have asked, so equal states mean equal questions.
func TestRollbackKeepsConfiguration(t *testing.T) {
	installtest.UseApt(t)
	twin, debs := webBox(t)
	before := twin.state(t)
	twin.InstallByHand(t, debs[3], "--force-confold")
	for kind, payload := range map[api.InstallType][]byte{api.InstallDeb: debs[2], api.InstallPatches: installtest.PatchSet(t, map[string]string{"web": "2"})} {
		for _, byCommand := range []bool{false, true} {
			b, _ := webBox(t)
			b.installAndUndo(t, enginetest.RecordFor(kind, "2", payload), payload, byCommand)
			require.Equal(t, before, b.state(t), "%s, by command: %t", kind, byCommand)
			b.InstallByHand(t, debs[3], "--force-confold")
			require.Equal(t, twin.state(t), b.state(t), "next upgrade; %s, by command: %t", kind, byCommand)
		}
	}
}

func TestRollbackKeepsLaterEdits(t *testing.T) {
	b, debs := webBox(t)
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "2", debs[2]), debs[2]))
	later := map[string]string{"aabb.untouched": "later", "aabb.edited": "b", "--aa.edited": "later", "a---.edited": "later", "aaaa.deleted": "a"}
	for name, content := range later {
		b.Write(t, "root/etc/web/"+name, content)
	}
	require.NoError(t, b.RollBack(t))
	for name, content := range later {
		require.Equal(t, content, installtest.Read(t, b.Path("root/etc/web", name)), name)
	}
}

// Version 1.0.0 has saved no configuration, and has packed an obsolete file as an ordinary one.
func TestRollbackOfWhatAReleasedAgentSaved(t *testing.T) {
	installtest.UseApt(t)
	b, debs := webBox(t)
	set := installtest.PatchSet(t, map[string]string{"web": "2"})
	r := enginetest.RecordFor(api.InstallPatches, "2", set)
	require.NoError(t, b.Install(t, r, set))
	store := b.Engine(t).Store
	require.NoError(t, os.Remove(store.Files(&r, ".conffiles")))
	files := configured("web", 1, everyConffile())
	files["etc/web/a---.edited"] = "placeholder"
	files["etc/web/aaaa.edited"] = "placeholder"
	require.NoError(t, os.WriteFile(store.Path("app", dirSaved, "web_1_all.deb"), installtest.DebNamed(t, "web", "1", files), 0o600))

	require.NoError(t, b.RollBack(t))
	require.Equal(t, "web 1 installed", b.Packages(t))
	b.InstallByHand(t, debs[3], "--force-confold")
	require.Equal(t, "mine", installtest.Read(t, b.Path("root/etc/web/a---.edited")))
	require.NoFileExists(t, b.Path("root/etc/web/aaaa.edited.dpkg-dist"))
}

func TestRollbackOfDroppedConffiles(t *testing.T) {
	installtest.UseApt(t)
	for _, agent := range []string{"current", "1.0.0"} {
		b, _ := webBox(t)
		dir := b.Path("root/etc/web") + "/"
		files := configured("web", 2, everyConffile())
		files["DEBIAN/conffiles"] += "remove-on-upgrade /etc/web/aa--.untouched\n"
		files["DEBIAN/preinst"] = "#!/bin/sh\ncd " + dir + " && rm aa--.edited aa-a.edited a---.untouched\n"
		files["DEBIAN/postinst"] = "#!/bin/sh\ncd " + dir + " && printf generated >aa--.edited && ln -s aaaa.untouched aa-a.edited\n"
		b.Offer(t, "web", "2", installtest.DebNamed(t, "web", "2", files))
		set := installtest.PatchSet(t, map[string]string{"web": "2"})
		r := enginetest.RecordFor(api.InstallPatches, "2", set)
		require.NoError(t, b.Install(t, r, set))
		require.NoFileExists(t, dir+"aa--.untouched")
		require.NoError(t, os.Remove(dir+"a---.edited"))
		want := map[string]string{
			"aa--.untouched": "a", "a---.untouched": "a", "aaaa.untouched": "a", "aa--.edited": "mine", "aa-a.edited": "mine",
			"aa--.edited.rollback.dpkg-old": "generated", "aa-a.edited.rollback.dpkg-old": "a",
		}
		if agent == "1.0.0" {
			require.NoError(t, os.Remove(b.Engine(t).Store.Files(&r, ".conffiles")))
			want = map[string]string{"aa--.untouched": "a"}
		}
		require.NoError(t, b.RollBack(t))
		require.NoFileExists(t, dir+"a---.edited", agent)
		for name, content := range want {
			require.Equal(t, content, installtest.Read(t, dir+name), "%s: %s", agent, name)
		}
	}
}

// authorities returns a ca-certificates whose script treats the list as Debian's does.
func (b box) authorities(t *testing.T, version string, names ...string) []byte {
	t.Helper()
	files := map[string]string{"etc/ssl/certs/README": "", "DEBIAN/postinst": `#!/bin/sh
cd ` + b.Path("root/usr/share/ca-certificates") + `
list=../../../etc/ca-certificates.conf
for name in mozilla/*; do grep -qs $name $list || echo $name >>$list; done
for name in $(grep -v ! $list); do test -f $name || sed -i "s,^$name,!&," $list; done
grep -v ! $list >../../../etc/ssl/certs/bundle
`}
	for _, name := range names {
		files["usr/share/ca-certificates/mozilla/"+name] = name
	}
	return installtest.DebNamed(t, "ca-certificates", version, files)
}

func TestRollbackKeepsTheTrustedAuthorities(t *testing.T) {
	const list = "root/etc/ca-certificates.conf"
	const bundle = "root/etc/ssl/certs/bundle"
	b := newBox(t)
	b.NeedApt(t)
	b.InstallByHand(t, b.authorities(t, "1", "both", "old", "unwanted"))
	require.NoError(t, os.Rename(b.Path(list), b.Path(list+".managed")))
	require.NoError(t, os.Symlink("ca-certificates.conf.managed", b.Path(list)))
	update := b.authorities(t, "2", "both", "new", "unwanted")
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "2", update), update))
	b.Write(t, list, strings.Replace(installtest.Read(t, b.Path(list)), "mozilla/unwanted", "!mozilla/unwanted", 1))

	require.NoError(t, b.RollBack(t))
	require.Equal(t, []string{"mozilla/both", "mozilla/old"}, strings.Fields(installtest.Read(t, b.Path(bundle))))
	b.InstallByHand(t, update)
	require.Equal(t, []string{"mozilla/both", "mozilla/new"}, strings.Fields(installtest.Read(t, b.Path(bundle))))
}
