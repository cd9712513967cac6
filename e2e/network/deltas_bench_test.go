//go:build linux

package network

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/images"
	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/debbase"
	"redflag/internal/netlab"
)

// serverPackages are packages of a Debian 12 server that get updates often.
var serverPackages = strings.Fields(`libc6 libc-bin locales libssl3 openssl systemd libsystemd-shared openssh-server openssh-client
	python3.11-minimal libpython3.11-stdlib perl-base libperl5.36 perl-modules-5.36 curl libcurl4 git tzdata sudo bind9-libs util-linux`)

var thinLink = netlab.Link{Up: 1_000_000, Down: 1_000_000}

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
func offers(t *testing.T, names ...string) (all []debbase.Package) {
	t.Helper()
	for line := range strings.Lines(shell(t, "/", `apt-cache madison "$@"`, names...)) {
		if f := strings.Fields(line); f[len(f)-1] == "Packages" {
			all = append(all, debbase.Package{Name: f[0], Version: f[2]})
		}
	}
	slices.SortFunc(all, debbase.NewestFirst)
	return slices.Compact(all)
}

// download fetches a package from this machine's sources, and returns its path.
func download(t *testing.T, p debbase.Package) string {
	t.Helper()
	dir := t.TempDir()
	return filepath.Join(dir, shell(t, dir, `apt-get -qq download "$1" >&2; ls`, p.Name+"="+p.Version))
}

// update is a set of files in two versions.
type update struct {
	name       string
	old, fresh []string // paths
	// most are the goals: the share of the size in percent, and the share of the time.
	mostBytes, mostTime float64
}

// add adds the two newest of some packages.
func (u *update) add(t *testing.T, versions []debbase.Package) {
	t.Helper()
	if len(versions) > 1 {
		u.fresh, u.old = append(u.fresh, download(t, versions[0])), append(u.old, download(t, versions[1]))
	}
}

func (u *update) size() (bytes int64) {
	for _, path := range u.fresh {
		bytes += harness.Must(os.Stat(path)).Size()
	}
	return bytes
}

// deltaMesh is a node of its own, so that it has made no deltas, with two sites of equal size: "delta" has the default
// settings, and "whole" uses no deltas.
type deltaMesh struct {
	*siteMesh
	origin *netlab.Host
	// fetch makes a machine get the new version of an update.
	fetch func(ctx context.Context, id string, u *update) error
}

func newDeltaMesh(t *testing.T, machines int) *deltaMesh {
	t.Helper()
	m := &deltaMesh{siteMesh: newSiteMesh(t)}
	m.origin = harness.Must(m.internet.Host(netlab.Link{}))
	m.site("delta", thinLink, machines)
	m.site("whole", thinLink, machines)
	for _, id := range m.of("whole") {
		m.Run("settings", "set", "--agent", id, "agent.deltas=never")
	}
	m.Run("settings", "set", "poll.idle=60s")
	return m
}

// cost is what an update has cost a site.
type cost struct {
	percent float64 // IP bytes in both directions at its router, of the size of the files
	took    time.Duration
}

func (m *deltaMesh) measure(ctx context.Context, site string, u *update) (cost, error) {
	traffic := func() int64 {
		down, up, err := m.sites[site].Counters()
		return harness.Must(down+up, err)
	}
	var machines errgroup.Group
	before, began := traffic(), time.Now()
	for _, id := range m.of(site) {
		machines.Go(func() error { return m.fetch(ctx, id, u) })
	}
	err := machines.Wait()
	return cost{100 * float64(traffic()-before) / float64(u.size()), time.Since(began)}, err
}

// compare measures each update on each mesh. Rebuilds have the processors to themselves. The downloads of whole files
// run beside them, since they only wait for their links. ready returns when the sites "delta" have the old version.
func compare(t *testing.T, meshes []*deltaMesh, ready func() error, updates ...*update) {
	t.Helper()
	type key struct {
		m *deltaMesh
		u *update
	}
	wholes, deltas := make([][]cost, len(meshes)), map[key]cost{}
	background, ctx := errgroup.WithContext(t.Context())
	for i, m := range meshes {
		background.Go(func() error {
			for _, u := range updates {
				c, err := m.measure(ctx, "whole", u)
				if wholes[i] = append(wholes[i], c); err != nil {
					return err
				}
			}
			return nil
		})
	}
	require.NoError(t, ready())
	for _, u := range updates {
		for _, m := range meshes {
			c, err := m.measure(ctx, "delta", u)
			require.NoError(t, err)
			deltas[key{m, u}] = c
			t.Logf("%s, %d machines, with deltas: %+v", u.name, len(m.of("delta")), c)
		}
	}
	require.NoError(t, background.Wait())
	leave := func(name string, value float64, unit, goal string) {
		t.Logf("%s: %.3f %s %s", name, value, unit, goal)
		harness.LeaveRow(t, name, value, unit, goal)
	}
	for j, u := range updates {
		leave(u.name+": size", float64(u.size())/1e6, "MB", "")
		for i, m := range meshes {
			who, d, w := fmt.Sprintf("%s, %s: ", u.name, map[int]string{1: "one machine", 4: "four machines"}[len(m.of("delta"))]), deltas[key{m, u}], wholes[i][j]
			leave(who+"traffic with deltas", d.percent, "%", fmt.Sprint("≤ ", u.mostBytes))
			leave(who+"traffic with whole files", w.percent, "%", "")
			leave(who+"time with whole files", w.took.Seconds(), "s", "")
			leave(who+"time with deltas / whole files", d.took.Seconds()/w.took.Seconds(), "", fmt.Sprint("≤ ", u.mostTime))
		}
		patches := 0
		for i := range u.fresh {
			patches += harness.Must(strconv.Atoi(shell(t, t.TempDir(), `zstd -q -19 -T2 --patch-from "$1" "$2" -o patch; wc -c <patch`, u.old[i], u.fresh[i])))
		}
		leave(u.name+": zstd -19 --patch-from", 100*float64(patches)/float64(u.size()), "%", "")
	}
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

// TestAPatchDay measures what real updates of Debian cost a site behind a thin link.
func TestAPatchDay(t *testing.T) {
	if os.Getenv(row.Env) == "" {
		t.Skip("make bench measures it")
	}
	packages, kernel := &update{name: "packages", mostBytes: 15, mostTime: 0.6}, &update{name: "kernel", mostBytes: 30, mostTime: 1}
	for _, name := range serverPackages {
		packages.add(t, offers(t, name))
	}
	kernel.add(t, offers(t, strings.Fields(shell(t, "/", `apt-cache pkgnames linux-image- | grep -E "^linux-image-[0-9.]+-[0-9]+-$1$"`, runtime.GOARCH))...))
	require.True(t, len(packages.old) >= 10 && len(kernel.old) == 1, "apt offers too few packages in two versions; this needs Debian 12 with its security archive, and apt-get update")
	installed, old := t.TempDir(), slices.Concat(packages.old, kernel.old)
	shell(t, t.TempDir(), unpack, append([]string{installed}, old...)...)
	specs := map[*update][]string{}
	for _, u := range []*update{packages, kernel} {
		for _, path := range u.fresh {
			specs[u] = append(specs[u], shell(t, "/", `dpkg-deb --show --showformat='${Package}=${Version}' "$1"`, path))
		}
	}
	t.Log(specs[packages], specs[kernel])

	var meshes []*deltaMesh
	for _, machines := range []int{4, 1} {
		m, roots := newDeltaMesh(t, machines), map[string]harness.AptRoot{}
		s := harness.NewAptSource(t, harness.Listen(t, m.origin, m.origin.IP+":8080"))
		m.Run("mirror", "origins", "--allow", s.Host)
		s.Sh("for deb in " + strings.Join(slices.Concat(old, packages.fresh, kernel.fresh), " ") + "; do ln $deb www/pool/$(basename $deb | sed 's/_[0-9]*%3a/_/'); done")
		s.Index()
		for id := range m.machines {
			roots[id] = m.aptRoot(s, id)
			shell(t, "/", `cp -alf "$1"/. "$2"`, installed, roots[id].Dir)
			require.NoError(t, roots[id].Apt(t.Context(), "update"))
		}
		m.fetch = func(ctx context.Context, id string, u *update) error {
			return roots[id].Apt(ctx, append([]string{"download"}, specs[u]...)...) // apt verifies each file
		}
		meshes = append(meshes, m)
	}
	compare(t, meshes, func() error { return nil }, packages, kernel)
}

// TestAnImageUpdate measures what the next version of an image costs a site behind a thin link. One layer is Debian's
// required packages before and after their updates. The other is this program, before and after a change of three lines.
func TestAnImageUpdate(t *testing.T) {
	if os.Getenv(row.Env) == "" {
		t.Skip("make bench measures it")
	}
	dir, layers := t.TempDir(), &update{name: "layers", mostBytes: 10, mostTime: 0.5}
	var debs [2][]string
	for name := range strings.FieldsSeq(shell(t, "/", `apt-cache show --no-all-versions '?priority(required)' libc6 libssl3 libstdc++6 libsystemd0 | sed -n 's/^Package: //p' | sort -u`)) {
		versions := offers(t, name)
		debs[0], debs[1] = append(debs[0], download(t, versions[min(1, len(versions)-1)])), append(debs[1], download(t, versions[0]))
	}
	var contents [2][][]byte
	for i, change := range []string{"", "func init() {\n\tprintln(\"changed\")\n}\n"} {
		work := filepath.Join(dir, fmt.Sprint(i))
		require.NoError(t, os.Mkdir(work, 0o755))
		shell(t, work, `for deb; do dpkg-deb -x $deb system; done`, debs[i]...)
		shell(t, harness.Repository, `file=$PWD/agent/mirror/doc.go; { cat $file; printf %s "$2"; } >$1/changed.go
			echo "{\"Replace\": {\"$file\": \"$1/changed.go\"}}" >$1/overlay.json
			CGO_ENABLED=0 go build -overlay $1/overlay.json -ldflags '-s -w' -o $1/app/program ./cmd/redflag`, work, change)
		for _, name := range []string{"system", "app"} {
			layer := harness.Gzip(t, []byte(shell(t, work, `tar --sort=name -C $1 -c .`, name)))
			path := filepath.Join(work, name+".tar.gz")
			require.NoError(t, os.WriteFile(path, layer, 0o600))
			contents[i] = append(contents[i], layer)
			if i == 0 {
				layers.old = append(layers.old, path)
			} else {
				layers.fresh = append(layers.fresh, path)
			}
		}
	}

	var meshes []*deltaMesh
	var first errgroup.Group
	for _, machines := range []int{4, 1} {
		m, clients := newDeltaMesh(t, machines), map[string]harness.ImageClient{}
		registry := harness.NewImageRegistry(t, m.origin, m.origin.IP+":5000", "")
		m.Run("mirror", "origins", "--allow", registry.Host)
		registry.PushLayers("app:1", contents[0]...)
		registry.PushLayers("app:2", contents[1]...)
		for id := range m.machines {
			clients[id] = harness.NewImageClient(t, m.hosts[id], m.Path(id), images.DefaultAddress, registry.Host)
			m.AwaitEngineAddress(m.hosts[id], images.DefaultAddress)
		}
		for _, id := range m.of("delta") { // over the same link, which the machines get to know
			first.Go(func() error { return clients[id].Pull(t.Context(), registry.Host+"/app:1") })
		}
		m.fetch = func(ctx context.Context, id string, _ *update) error {
			return clients[id].Pull(ctx, registry.Host+"/app:2")
		}
		meshes = append(meshes, m)
	}
	compare(t, meshes, first.Wait, layers)
}
