//go:build linux

package network

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/deltas/pkgbase"
)

// serverPackages are packages of a Debian 12 server that get updates often.
var serverPackages = strings.Fields(`libc6 libc-bin locales libssl3 openssl systemd libsystemd-shared openssh-server openssh-client
	python3.11-minimal libpython3.11-stdlib perl-base libperl5.36 perl-modules-5.36 curl libcurl4 git tzdata sudo bind9-libs util-linux`)

// shell runs a script in a directory, and returns its output.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	var problems strings.Builder
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir, cmd.Stderr = dir, &problems
	out, err := cmd.Output()
	require.NoError(t, err, "%s\n%s", script, &problems)
	return strings.TrimSpace(string(out))
}

// offers returns the versions of packages that this machine's apt offers, the newest first.
func offers(t *testing.T, names ...string) (all []pkgbase.Package) {
	t.Helper()
	for line := range strings.Lines(shell(t, "/", `apt-cache madison "$@"`, names...)) {
		if f := strings.Fields(line); f[len(f)-1] == "Packages" {
			all = append(all, pkgbase.Package{Name: f[0], Version: f[2]})
		}
	}
	slices.SortFunc(all, pkgbase.NewestFirst)
	return slices.Compact(all)
}

// twoNewest returns the last two versions of each package, and those packages that are offered in only one.
func twoNewest(t *testing.T, names ...string) (old, fresh, unchanged []pkgbase.Package) {
	t.Helper()
	versions := map[string][]pkgbase.Package{}
	for _, p := range offers(t, names...) {
		versions[p.Name] = slices.Compact(append(versions[p.Name], p))
	}
	for _, name := range names {
		if v := versions[name]; len(v) > 1 {
			old, fresh = append(old, v[1]), append(fresh, v[0])
		} else {
			unchanged = append(unchanged, v...)
		}
	}
	return old, fresh, unchanged
}

// download fetches packages from this machine's sources, and returns their paths in the order of their names.
func download(t *testing.T, packages ...pkgbase.Package) []string {
	t.Helper()
	var specs []string
	for _, p := range packages {
		specs = append(specs, p.Name+"="+p.Version)
	}
	dir := t.TempDir()
	shell(t, dir, `apt-get -qq download "$@"`, specs...)
	return harness.Must(filepath.Glob(filepath.Join(dir, "*.deb")))
}

// update is a set of files in two versions.
type update struct {
	name       string
	old, fresh []string // paths
}

func (u *update) size() (bytes int64) {
	for _, path := range u.fresh {
		bytes += harness.Must(os.Stat(path)).Size()
	}
	return bytes
}

// addTo adds both versions of packages to the pool of a source.
func (u *update) addTo(source *harness.AptSource) {
	source.Sh("for deb in " + strings.Join(slices.Concat(u.old, u.fresh), " ") + "; do ln $deb www/pool/$(basename $deb | sed 's/_[0-9]*%3a/_/'); done")
}

// push adds the two versions of an image to a registry, as app:1 and app:2.
func (u *update) push(to *harness.ImageRegistry) {
	for ref, paths := range map[string][]string{"app:1": u.old, "app:2": u.fresh} {
		var layers [][]byte
		for _, path := range paths {
			layers = append(layers, harness.Must(os.ReadFile(path)))
		}
		to.PushLayers(ref, layers...)
	}
}

// zstdPatches returns the size of the patches that zstd makes from the files as they are.
func (u *update) zstdPatches(t *testing.T) (bytes int64) {
	t.Helper()
	for i := range u.fresh {
		patch := filepath.Join(t.TempDir(), "patch")
		shell(t, "/", `nice zstd -q -19 -T2 --patch-from "$1" "$2" -o "$3"`, u.old[i], u.fresh[i], patch)
		bytes += harness.Must(os.Stat(patch)).Size()
	}
	return bytes
}

// updates are the files of a patch day and of an image update.
type updates struct{ packages, kernel, layers *update }

func newUpdates(t *testing.T) updates {
	t.Helper()
	old, fresh := serverUpdates(t)
	return updates{
		packages: &update{"packages", download(t, old[1:]...), download(t, fresh[1:]...)},
		kernel:   &update{"kernel", download(t, old[0]), download(t, fresh[0])},
		layers:   imageUpdate(t),
	}
}

// serverUpdates returns the last two kernels, followed by the last two versions of serverPackages.
func serverUpdates(t *testing.T) (old, fresh []pkgbase.Package) {
	t.Helper()
	old, fresh, _ = twoNewest(t, serverPackages...)
	kernels := offers(t, strings.Fields(shell(t, "/", `apt-cache pkgnames linux-image- | grep -E "^linux-image-[0-9.]+-[0-9]+-$1$"`, runtime.GOARCH))...)
	require.True(t, len(fresh) >= 10 && len(kernels) > 1,
		"apt offers too few packages in two versions; this needs Debian 12 with its security archive, and apt-get update")
	t.Log(fresh, kernels[:2])
	return slices.Insert(old, 0, kernels[1]), slices.Insert(fresh, 0, kernels[0])
}

// imageUpdate returns two layers. One is Debian's required packages before and after their updates. The other is this
// program, before and after a change of three lines.
func imageUpdate(t *testing.T) *update {
	t.Helper()
	old, fresh := t.TempDir(), t.TempDir()
	required := shell(t, "/", `apt-cache show --no-all-versions '?priority(required)' libc6 libssl3 libstdc++6 libsystemd0 | sed -n 's/^Package: //p' | sort -u`)
	before, after, unchanged := twoNewest(t, strings.Fields(required)...)
	for dir, changed := range map[string][]pkgbase.Package{old: before, fresh: after} {
		shell(t, dir, `for deb; do dpkg-deb -x $deb system; done`, download(t, slices.Concat(changed, unchanged)...)...)
	}
	shell(t, old, `install -D "$1" app/program`, harness.Binary(t))
	shell(t, harness.Repository, `file=$PWD/agent/fetch/doc.go; { cat $file; printf %s "$2"; } >$1/changed.go
		echo "{\"Replace\": {\"$file\": \"$1/changed.go\"}}" >$1/overlay.json
		CGO_ENABLED=0 go build -trimpath -gcflags=all=-dwarf=false -overlay $1/overlay.json -ldflags '-s -w' -o $1/app/program ./cmd/redflag`,
		fresh, "func init() {\n\tprintln(\"changed\")\n}\n")
	layers := func(dir string) (paths []string) {
		for _, name := range []string{"system", "app"} {
			path := filepath.Join(dir, name+".tar.gz")
			require.NoError(t, os.WriteFile(path, harness.Gzip(t, []byte(shell(t, dir, `tar --sort=name -C $1 -c .`, name))), 0o600))
			paths = append(paths, path)
		}
		return paths
	}
	return &update{name: "layers", old: layers(old), fresh: layers(fresh)}
}

// asPackage packs the new version of a program as Debian would.
func asPackage(t *testing.T, program *update) *update {
	t.Helper()
	dir := t.TempDir()
	shell(t, dir, `install -D "$1" app/usr/bin/app; install -d app/DEBIAN; printf %s "$2" >app/DEBIAN/control; dpkg-deb -Zxz --build app .`,
		program.fresh[0], "Package: app\nVersion: 2\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n")
	return &update{name: program.name, fresh: []string{filepath.Join(dir, "app_2_all.deb")}}
}

// unpack installs the packages below $1 as far as deltas can tell: no script runs, and no dependency is needed.
const unpack = `root=$1; shift; mkdir -p $root/var/lib/dpkg/info
for deb; do
	name=$(dpkg-deb -f $deb Package)
	dpkg-deb -x $deb $root
	rm -rf control; dpkg-deb -e $deb control
	for file in control/*; do cp $file $root/var/lib/dpkg/info/$name.${file#*/}; done
	: >$root/var/lib/dpkg/info/$name.list
	{ dpkg-deb -f $deb Package Version Architecture Maintainer Description; printf 'Status: install ok installed\n\n'; } >>$root/var/lib/dpkg/status
done`
