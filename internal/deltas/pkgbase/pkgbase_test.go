package pkgbase_test

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/pkgbase"
	"redflag/internal/testing/tier"
)

const install = `
mkdir -p p/DEBIAN p/etc p/usr/bin p/usr/lib p/usr/share/doc/p root/var/lib/dpkg/updates; : >root/var/lib/dpkg/status
printf 'Package: p\nVersion: 1:1\nArchitecture: %s\nMulti-Arch: same\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n' $arch >p/DEBIAN/control
echo /etc/p.conf >p/DEBIAN/conffiles; echo 'libp 1 p' >p/DEBIAN/shlibs
echo setting >p/etc/p.conf; echo program >p/usr/bin/p; echo manual >'p/usr/share/doc/p/read me'; echo secret >p/usr/bin/key
ln p/usr/bin/p p/usr/bin/same; ln -s p p/usr/bin/link
for i in $(seq 20); do echo library $i >p/usr/lib/$i; done
`

func bytesOf(t *testing.T, each func(*pkgbase.Name, func(*io.SectionReader) error) error, n *pkgbase.Name) string {
	t.Helper()
	var all bytes.Buffer
	require.NoError(t, each(n, func(r *io.SectionReader) error {
		_, err := all.ReadFrom(r)
		all.WriteString("|")
		return err
	}))
	return all.String()
}

func eachOf(t *testing.T, p *pkgbase.Installed) func(*pkgbase.Name, func(*io.SectionReader) error) error {
	t.Helper()
	return func(n *pkgbase.Name, add func(*io.SectionReader) error) error { return p.Each(t.Context(), n, add) }
}

// A machine and a node arrive at the same bytes, whatever has happened to the installed files.
func TestMachineAndNodeAgree(t *testing.T) {
	tier.Programs(t, "dpkg", "dpkg-deb")
	arch, err := exec.CommandContext(t.Context(), "dpkg", "--print-architecture").Output()
	require.NoError(t, err)
	const sums = "(cd p; find usr -type f -exec md5sum {} + >DEBIAN/md5sums)"
	for name, tc := range map[string]struct {
		before, after string
		slim          bool
		without       int
		lacks         string
	}{
		"as installed":          {before: sums, after: "echo mine >root/etc/p.conf", lacks: "setting"},
		"without its own sums":  {lacks: "setting"},
		"without documentation": {before: sums, after: "rm -r root/usr/share/doc", slim: true, lacks: "manual"},
		"a changed file":        {before: sums, after: "echo patched >root/usr/lib/7", without: 1, lacks: "library 7"},
		"a private file":        {before: sums, after: "chmod 600 root/usr/bin/key", without: 1, lacks: "secret"},
		"a link for a file":     {before: sums, after: "mv root/usr/bin/key root; ln -s ../../key root/usr/bin", without: 1, lacks: "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			sh := func(script string) {
				cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 022; PATH=$PATH:/usr/sbin:/sbin; arch="+string(arch)+script)
				cmd.Dir = dir
				out, err := cmd.CombinedOutput()
				require.NoError(t, err, "%s", out)
			}
			sh(install + tc.before + "\ndpkg-deb --root-owner-group --build p p.deb; dpkg --root=$PWD/root --log=/dev/null --force-not-root,unsafe-io --install p.deb\n" + tc.after)
			p := pkgbase.Installed{
				Package: pkgbase.Package{Name: "p", Version: "1:1", Arch: string(bytes.TrimSpace(arch))},
				Root:    filepath.Join(dir, "root"), Admin: filepath.Join(dir, "root/var/lib/dpkg"),
			}
			n, err := p.Check(t.Context())
			require.NoError(t, err)
			require.NoError(t, n.Validate())
			require.Equal(t, tc.slim, n.Slim)
			require.Len(t, n.Without, tc.without)

			file, err := os.ReadFile(filepath.Join(dir, "p.deb"))
			require.NoError(t, err)
			deb := func() *io.SectionReader { return io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))) }
			list, err := pkgbase.ListOf(t.Context(), deb())
			require.NoError(t, err)
			require.Equal(t, n.List, list)
			archive, err := pkgbase.Unpack(t.Context(), deb(), filepath.Join(dir, "scratch"))
			require.NoError(t, err)
			defer archive.Close()
			base := bytesOf(t, eachOf(t, &p), n)
			require.Equal(t, base, bytesOf(t, archive.Each, n))
			require.Contains(t, base, "libp 1 p\n|")
			require.Contains(t, base, "program\n|program\n|")
			require.NotContains(t, base, tc.lacks)

			sh("rm root/usr/lib/*")
			require.ErrorIs(t, p.Each(t.Context(), n, func(*io.SectionReader) error { return nil }), pkgbase.ErrChanged)
			_, err = p.Check(t.Context())
			require.ErrorIs(t, err, pkgbase.ErrChanged, "too many files are missing")
		})
	}
}

// buildRPM builds p.rpm without compression, from the files of install.
const buildRPM = `chmod 600 p/usr/bin/key
printf 'Name: p\nEpoch: 1\nVersion: 1\nRelease: 2\nSummary: s\nLicense: l\nBuildArch: noarch\nAutoReqProv: no\n%%description\n%%install\ncp -a %s/p/etc %s/p/usr %%{buildroot}\n%%files\n/usr/*\n%%config /etc/p.conf\n' $PWD $PWD >p.spec
rpmbuild --quiet -bb -D "_topdir $PWD" -D "_binary_payload w0.ufdio" -D "__os_install_post %{nil}" p.spec; mv RPMS/*/*.rpm p.rpm
`

func built(tb testing.TB, dir, script, name string) []byte {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), "sh", "-ec", "umask 022; arch=amd64"+install+script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(tb, err, "%s", out)
	file, err := os.ReadFile(filepath.Join(dir, name))
	require.NoError(tb, err)
	return file
}

func TestMachineAndNodeAgreeOnAnRPM(t *testing.T) {
	tier.Root(t)
	tier.Programs(t, "rpm", "rpmbuild")
	dir := t.TempDir()
	file := built(t, dir, buildRPM+"rpm --root $PWD/root --install --nodeps --excludedocs p.rpm; echo mine >root/etc/p.conf; echo patched >root/usr/lib/7", "p.rpm")
	p := pkgbase.Installed{Package: pkgbase.Identify(bytes.NewReader(file)), Root: filepath.Join(dir, "root")}
	require.Equal(t, pkgbase.Package{Name: "p", Version: "1:1-2", Arch: "noarch", RPM: true}, p.Package)
	n, err := p.Check(t.Context())
	require.NoError(t, err)
	require.True(t, n.Slim)
	require.Len(t, n.Without, 1)
	archive, err := pkgbase.Unpack(t.Context(), io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))), filepath.Join(dir, "scratch"))
	require.NoError(t, err)
	defer archive.Close()
	base := bytesOf(t, eachOf(t, &p), n)
	require.Equal(t, base, bytesOf(t, archive.Each, n))
	require.Contains(t, base, "|program\n|library 1\n|", "a hard link counts once, and a private file not at all")
	require.NotRegexp(t, "setting|library 7|manual", base)
}

// The archive of rpm 6 has no sizes. This one has a directory, two hard links, a symbolic link and a ghost.
func TestRPMOfFormat6(t *testing.T) {
	file, err := os.ReadFile("testdata/format6.rpm")
	require.NoError(t, err)
	src := io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file)))
	list, err := pkgbase.ListOf(t.Context(), src)
	require.NoError(t, err)
	archive, err := pkgbase.Unpack(t.Context(), src, filepath.Join(t.TempDir(), "scratch"))
	require.NoError(t, err)
	defer archive.Close()
	require.True(t, strings.HasSuffix(bytesOf(t, archive.Each, &pkgbase.Name{List: list}), "|first\n|last\n|"))
}

// FuzzUnpack starts from packages that are not compressed, so that changes reach their lists and files.
func FuzzUnpack(f *testing.F) {
	tier.Programs(f, "dpkg-deb", "rpmbuild")
	seeds := [][]byte{built(f, f.TempDir(), "dpkg-deb -Znone --build p p.deb", "p.deb"), built(f, f.TempDir(), buildRPM, "p.rpm")}
	for _, seed := range seeds {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		deb := func() *io.SectionReader { return io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))) }
		archive, err := pkgbase.Unpack(t.Context(), deb(), filepath.Join(t.TempDir(), "scratch"))
		if err != nil {
			require.NotContains(t, seeds, file)
			return
		}
		defer archive.Close()
		list, err := pkgbase.ListOf(t.Context(), deb())
		require.NoError(t, err)
		err = archive.Each(&pkgbase.Name{List: list}, func(r *io.SectionReader) error { _, err := io.CopyN(io.Discard, r, r.Size()); return err })
		if err != nil {
			require.ErrorIs(t, err, pkgbase.ErrChanged)
		}
	})
}
