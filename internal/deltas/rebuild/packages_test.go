package rebuild_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
	"redflag/payload/delta"
)

func piped(tb testing.TB, in []byte, argv ...string) []byte {
	tb.Helper()
	tier.Programs(tb, argv[0])
	cmd := exec.CommandContext(tb.Context(), argv[0], argv[1:]...)
	cmd.Stdin = bytes.NewReader(in)
	out, err := cmd.Output()
	require.NoError(tb, err)
	return out
}

func section(b []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}

// packed runs a script in a directory with the files of a package below root, and returns the file out.
func packed(tb testing.TB, program []byte, script string) []byte {
	tb.Helper()
	dir := tb.TempDir()
	for name, content := range map[string][]byte{
		"root/DEBIAN/control":     []byte("Package: p\nVersion: 1\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n"),
		"root/usr/program":        program[:len(program)/2],
		"root/usr/changelog.gz":   gzipped(tb, program[:len(program)/4]),
		"root/usr/cut.gz":         gzipped(tb, program[:9000])[:999],
		"root/usr/module.ko.xz":   piped(tb, program[1000:], "xz", "--check=crc32", "--lzma2=dict=1MiB", "-T1"),
		"root/usr/threaded.ko.xz": piped(tb, program[:len(program)/8], "xz", "--check=crc32", "--lzma2=dict=1MiB", "-T4"),
		"module":                  program[len(program)/2:],
		"root/usr/by-somebody.xz": piped(tb, program[:999], "xz", "-6e"),
		"p.spec":                  []byte("Name: p\nVersion: 1\nRelease: 1\nSummary: a test\nLicense: none\nBuildArch: noarch\n%description\n%install\ncp " + dir + "/root/usr/program " + dir + "/root/usr/changelog.gz %{buildroot}\nln %{buildroot}/program %{buildroot}/same\nln -s program %{buildroot}/link\n%files\n/*\n"),
	} {
		require.NoError(tb, errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755), os.WriteFile(filepath.Join(dir, name), content, 0o644)))
	}
	cmd := exec.CommandContext(tb.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(tb, err, "%s", out)
	b, err := os.ReadFile(filepath.Join(dir, "out"))
	require.NoError(tb, err)
	return b
}

const dpkgDeb = "dpkg-deb --root-owner-group %s --build root out"

func TestPackagesGetSmallDeltas(t *testing.T) {
	const rpmbuild = `rpmbuild --quiet -bb -D "_topdir $PWD" -D "_binary_payload %s" -D "__os_install_post %%{nil}" p.spec; mv RPMS/*/*.rpm out`
	old, fresh := versions(t, tier.Size(200_000, 200_000, 600_000))
	for name, tc := range map[string]struct{ script, programs string }{
		"deb, xz":                {fmt.Sprintf(dpkgDeb, "-Zxz"), "xz"},
		"deb, zstd":              {fmt.Sprintf(dpkgDeb, "-Zzstd"), "zstd xz"},
		"deb, zstd 19":           {fmt.Sprintf(dpkgDeb, "-Zzstd -z19"), "zstd xz"},
		"rpm, zstd 19":           {fmt.Sprintf(rpmbuild, "w19.zstdio"), "zstd"},
		"rpm, zstd 3":            {fmt.Sprintf(rpmbuild, "w3.zstdio"), "zstd"},
		"rpm, threads":           {fmt.Sprintf(rpmbuild, "w19T2.zstdio"), "zstd"},
		"rpm, xz 2":              {fmt.Sprintf(rpmbuild, "w2.xzdio"), "xz"},
		"rpm, xz 3":              {fmt.Sprintf(rpmbuild, "w3T2.xzdio"), "xz"},
		"rpm, xz 5":              {fmt.Sprintf(rpmbuild, "w5.xzdio"), "xz"},
		"rpm, xz 7":              {fmt.Sprintf(rpmbuild, "w7.xzdio"), "xz"},
		"deb, modules with zstd": {"zstd -q -19 module -o root/usr/a.ko.zst; " + fmt.Sprintf(dpkgDeb, "-Znone"), "zstd xz"},
		"rpm, gzip":              {strings.Replace(fmt.Sprintf(rpmbuild, "w9.gzdio"), "-bb", "-bb -D '__spec_install_post rm %{buildroot}/changelog.gz'", 1), ""}, // tokens are no archive
		"tar, xz":                {"tar -c root | xz -T1 >out", "xz"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tier.Programs(t, append(strings.Fields(tc.programs), strings.Fields(tc.script)[0])...)
			base, result := packed(t, old, tc.script), packed(t, fresh, tc.script)
			d := made(t, base, result) // it has applied the delta too
			require.Less(t, len(d), len(result)/8)
			needs, err := rebuild.ReadNeeds(bytes.NewReader(d), int64(len(result)))
			require.NoError(t, err)
			require.ElementsMatch(t, strings.Fields(tc.programs), needs.Programs)
			got, err := applied(t.Context(), t, filepath.Join(t.TempDir(), "scratch"), base, len(result), d)
			require.NoError(t, err)
			require.True(t, bytes.Equal(result, got))
		})
	}
}

// TestOtherVersionsOfXz backs the range in docs/reference/deltas.md: each version rebuilds what this machine's xz has
// written, which is 5.4 on Debian 12. With threads, the file has two blocks.
func TestOtherVersionsOfXz(t *testing.T) {
	tier.Release(t, "needs other versions of xz")
	old, fresh := versions(t, 600_000)
	noise := make([]byte, 1300_000) // a file that shrinks to less than a twentieth is not unpacked
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	fresh = slices.Concat(fresh, noise, make([]byte, 23<<20), old)
	for _, threads := range []string{"-T1", "-T2"} {
		base, result := piped(t, old, "xz", "-6", threads), piped(t, fresh, "xz", "-6", threads)
		how, d := madeFrom(t, rebuild.File(section(base)), result, today)
		require.Equal(t, []string{"xz"}, how.Programs)
		require.NotEmpty(t, how.Probes)
		for _, version := range []string{"5.2", "5.6", "5.8"} {
			t.Run(version+threads, func(t *testing.T) {
				dir, err := filepath.Abs("../../../bin/xz/" + version + "/bin")
				require.NoError(t, err)
				require.DirExists(t, dir, "run: make other-xz")
				t.Setenv("PATH", dir)
				require.Contains(t, string(piped(t, nil, "xz", "--version")), "liblzma "+version+".")
				require.NoError(t, rebuild.Check(t.Context(), how.Probes))
				got, err := applied(t.Context(), t, filepath.Join(t.TempDir(), "scratch"), base, len(result), d)
				require.NoError(t, err)
				require.True(t, bytes.Equal(result, got))
			})
		}
	}
}

// A missing program is trouble of the machine. A recipe beyond the limits is a wrong delta.
func TestRecipesAreLimited(t *testing.T) {
	old, fresh := versions(t, 100_000)
	base, result, scratch := piped(t, old, "xz", "-T2"), piped(t, fresh, "xz", "-T2"), filepath.Join(t.TempDir(), "scratch")
	d := made(t, base, result)

	_, err := applied(t.Context(), t, scratch, base, len(result)/2, d)
	require.True(t, rebuild.Wrong(err), "%v", err)
	for name, recipe := range map[string]string{
		"an unknown coder":        "\x00\x08\x01\x00\x63\x08\x00",
		"a part beyond the end":   "\x00\x08\x01\x01\x01\x08\x00",
		"three programs in a row": "\x00\x08\x01\x00\x01\x08\x01\x00\x04\x08\x01\x00\x04\x08\x00",
		"two large programs":      "\x00\x08\x01\x00\x01\x08\x01\x00\x01\x08\x00",
		"too many parts":          "\x00\x08\x81\x80\x04",
		"two kernels":             "\x00\x08\x02\x00\x11\x04\x00\x00\x11\x04\x00",
		"a part within a kernel":  "\x00\x08\x01\x00\x11\x08\x01\x00\x11\x08\x00",
	} {
		_, err = rebuild.ReadNeeds(strings.NewReader("RFR1"+recipe), 100)
		require.ErrorIs(t, err, delta.ErrFormat, name)
		require.ErrorContains(t, err, "limit", name)
	}

	t.Setenv("PATH", "")
	_, err = applied(t.Context(), t, scratch, base, len(result), d)
	require.ErrorIs(t, err, rebuild.ErrProgram)
	require.False(t, rebuild.Wrong(err))
}

// FuzzMake checks that any file can be flattened, and that it comes back unless a program would have to run.
func FuzzMake(f *testing.F) {
	old, _ := versions(f, 3000)
	member := gzipped(f, old)
	f.Add(member)
	f.Add(slices.Concat(fmt.Appendf(nil, "!<arch>\n%-48s%-10d`\n", "data.tar.gz", len(member)), member))
	f.Add(slices.Concat([]byte("\xed\xab\xee\xdb"), make([]byte, 92+32), member))
	jar := zipped(f, zip.Deflate, old[:999], old[999:])
	f.Add(jar)
	f.Add(zipped(f, zip.Store, jar))
	f.Add(tarred(f, jar))
	f.Setenv("PATH", "")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, file []byte) {
		path, base := filepath.Join(dir, "delta"), rebuild.File(section(member))
		needs, err := rebuild.Make(t.Context(), path, base, section(file), rebuild.Options{Level: 1, Version: rebuild.Version})
		require.NoError(t, err)
		if len(needs.Programs) > 0 {
			return
		}
		d, err := os.ReadFile(path)
		require.NoError(t, err)
		var got bytes.Buffer
		require.NoError(t, rebuild.Apply(t.Context(), &got, base, int64(len(file)), bytes.NewReader(d), filepath.Join(dir, "scratch")))
		require.True(t, bytes.Equal(file, got.Bytes()))
	})
}

// Publishers and nodes keep deltas. These files must never be made again.
func TestStoredDeltasApply(t *testing.T) {
	tier.Programs(t, "xz")
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join("testdata", name))
		require.NoError(t, err)
		return b
	}
	for kind, magic := range map[string]string{"gz": "RFR1", "deb": "RFR1", "jar": "RFR2"} {
		stored, want := read(kind+".delta"), read("new."+kind)
		require.Equal(t, magic, string(stored[:4]))
		got, err := applied(t.Context(), t, filepath.Join(t.TempDir(), "scratch"), read("old."+kind), len(want), stored)
		require.NoError(t, err, kind)
		require.True(t, bytes.Equal(want, got), kind)
	}
}
