//go:build linux

package network

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
)

// These tests pack Debian's real updates as other distributions would.

func TestRealUpdatesAsRPM(t *testing.T) {
	tier.Release(t, "downloads Debian's updates")
	harness.NeedPrivateRoots(t)
	old, fresh, _ := twoNewest(t, "libc6", "libssl3", "systemd", "openssh-server", "libcurl4", "sudo", "bind9-libs")
	require.GreaterOrEqual(t, len(fresh), 5, "apt offers too few packages in two versions")
	t.Log(old, fresh)
	versions := map[string][]string{"1": download(t, old...), "2": download(t, fresh...)}
	for name, payload := range map[string]string{"Fedora and Red Hat 9": "w19.zstdio", "Red Hat 8": "w2.xzdio"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, s := harness.NewMesh(t), harness.NewRPMSource(t)
			m.Found()
			m.Run("settings", "set", "agent.deltas=always")
			r := harness.NewPrivateRootOf(m)
			s.Payload = payload
			s.Use(r)
			r.Allow(s.Host)
			var names []string
			release := func(version string) {
				names = nil
				for _, deb := range versions[version] {
					files := t.TempDir()
					names = append(names, shell(t, files, `dpkg-deb -x $1 .; dpkg-deb -f $1 Package`, deb))
					s.Build(names[len(names)-1], version, files)
				}
				s.Index()
			}
			release("1")
			r.Must(harness.WithDnf + "; dnf -qy install " + strings.Join(names, " "))
			release("2")
			r.Must("dnf -qy makecache")
			m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
			r.Approve("2026-12")
			require.Equal(t, "done", m.Finish("rollout", "create", "2026-12", "--to", "all").State)

			var whole, deltas int64
			log := r.Read("/var/log/agent.log")
			for _, name := range names {
				file := harness.Must(os.ReadFile(filepath.Join(s.Dir, "www", s.RPM(name, "2"))))
				sum := fmt.Sprintf("%x", sha256.Sum256(file))
				found := regexp.MustCompile(`"delta_bytes":(\d+)`).FindStringSubmatch(regexp.MustCompile(`(?m)^.*rebuilt from a delta.*` + sum + `.*$`).FindString(log))
				require.NotNil(t, found, "%s has come whole", name)
				whole, deltas = whole+int64(len(file)), deltas+harness.Must(strconv.ParseInt(found[1], 10, 64))
				require.Contains(t, r.Must("rpm -K /var/lib/redflag-agent/mirror/"+sum), "digests signatures OK")
			}
			t.Logf("%d packages, %s: %d of %d bytes, %.1f %%", len(names), payload, deltas, whole, 100*float64(deltas)/float64(whole))
			require.LessOrEqual(t, deltas, whole/4)
		})
	}
}

// asUbuntu compresses each module of a kernel's package, and not the package. It keeps the kernel's image in there.
const asUbuntu = `dpkg-deb -R $1 files; cd files
find . -name '*.ko' -print0 | xargs -0 -P "$(nproc)" -n 50 zstd -19 --quiet --rm
find * -type f ! -path 'DEBIAN/*' -exec md5sum {} + >DEBIAN/md5sums
dpkg-deb -Znone --build . ../kernel.deb >&2; cd ..; rm -r files`

func TestRealKernelAsUbuntuPacksIt(t *testing.T) {
	tier.Release(t, "downloads two kernels, and compresses their modules")
	tier.Programs(t, "zstd")
	old, fresh := serverUpdates(t)
	open := func(p pkgbase.Package) (*io.SectionReader, string) {
		dir := t.TempDir()
		shell(t, dir, asUbuntu, download(t, p)...)
		f := harness.Must(os.Open(filepath.Join(dir, "kernel.deb")))
		t.Cleanup(func() { _ = f.Close() })
		return io.NewSectionReader(f, 0, harness.Must(f.Stat()).Size()), f.Name()
	}
	base, basePath := open(old[0])
	result, _ := open(fresh[0])
	dir := t.TempDir()
	shell(t, dir, unpack, "root", basePath)
	old[0].Arch = runtime.GOARCH
	installed := pkgbase.Installed{Package: old[0], Root: filepath.Join(dir, "root"), Admin: filepath.Join(dir, "root/var/lib/dpkg")}
	name := harness.Must(installed.Check(t.Context()))

	archive := harness.Must(pkgbase.Unpack(t.Context(), base, filepath.Join(dir, "unpacked")))
	defer archive.Close()
	onNode := rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return archive.Each(name, add) })
	made := harness.Must(rebuild.Make(t.Context(), filepath.Join(dir, "delta"), onNode, result, rebuild.Options{Level: 11, Version: rebuild.Version}))
	require.NoError(t, rebuild.Check(t.Context(), made.Probes))

	delta, got, want := harness.Must(os.Open(filepath.Join(dir, "delta"))), sha256.New(), sha256.New()
	defer delta.Close()
	onMachine := rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return installed.Each(t.Context(), name, add) })
	require.NoError(t, rebuild.Apply(t.Context(), got, onMachine, result.Size(), delta, filepath.Join(dir, "scratch")))
	harness.Must(io.Copy(want, result))
	require.Equal(t, want.Sum(nil), got.Sum(nil))
	size := harness.Must(delta.Stat()).Size()
	t.Logf("%d of %d bytes, %.1f %%", size, result.Size(), 100*float64(size)/float64(result.Size()))
	require.LessOrEqual(t, size, result.Size()*35/100)
}
