package debbase_test

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/debbase"
	"redflag/internal/tier"
)

const install = `
mkdir -p p/DEBIAN p/etc p/usr/bin p/usr/lib p/usr/share/doc/p root/var/lib/dpkg/updates; : >root/var/lib/dpkg/status
printf 'Package: p\nVersion: 1:1\nArchitecture: %s\nMulti-Arch: same\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n' $arch >p/DEBIAN/control
echo /etc/p.conf >p/DEBIAN/conffiles; echo 'libp 1 p' >p/DEBIAN/shlibs
echo setting >p/etc/p.conf; echo program >p/usr/bin/p; echo manual >'p/usr/share/doc/p/read me'; echo secret >p/usr/bin/key
ln p/usr/bin/p p/usr/bin/same; ln -s p p/usr/bin/link
for i in $(seq 20); do echo library $i >p/usr/lib/$i; done
`

func bytesOf(t *testing.T, each func(*debbase.Name, func(*io.SectionReader) error) error, n *debbase.Name) string {
	t.Helper()
	var all bytes.Buffer
	require.NoError(t, each(n, func(r *io.SectionReader) error {
		_, err := all.ReadFrom(r)
		all.WriteString("|")
		return err
	}))
	return all.String()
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
			p := debbase.Installed{
				Package: debbase.Package{Name: "p", Version: "1:1", Arch: string(bytes.TrimSpace(arch))},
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
			list, err := debbase.ListOf(t.Context(), deb())
			require.NoError(t, err)
			require.Equal(t, n.List, list)
			archive, err := debbase.Unpack(t.Context(), deb(), filepath.Join(dir, "scratch"))
			require.NoError(t, err)
			defer archive.Close()
			base := bytesOf(t, p.Each, n)
			require.Equal(t, base, bytesOf(t, archive.Each, n))
			require.Contains(t, base, "libp 1 p\n|")
			require.Contains(t, base, "program\n|program\n|")
			require.NotContains(t, base, tc.lacks)

			sh("rm root/usr/lib/*")
			require.ErrorIs(t, p.Each(n, func(*io.SectionReader) error { return nil }), debbase.ErrChanged)
			_, err = p.Check(t.Context())
			require.ErrorIs(t, err, debbase.ErrChanged, "too many files are missing")
		})
	}
}

func TestKernelsAreOneFamily(t *testing.T) {
	require.Equal(t, debbase.Family("linux-image-6.1.0-9-amd64"), debbase.Family("linux-image-6.1.0-59-amd64"))
	require.Equal(t, debbase.Family("linux-image-6.12.121+deb12-cloud-amd64"), debbase.Family("linux-image-6.12.122+deb12-cloud-amd64"))
	require.NotEqual(t, debbase.Family("linux-image-6.1.0-9-amd64"), debbase.Family("linux-image-6.1.0-9-rt-amd64"))
	require.NotEqual(t, debbase.Family("postgresql-15"), debbase.Family("postgresql-16"))
}

// FuzzUnpack starts from a package that is not compressed, so that changes reach its lists and files.
func FuzzUnpack(f *testing.F) {
	tier.Programs(f, "dpkg-deb")
	dir := f.TempDir()
	cmd := exec.CommandContext(f.Context(), "sh", "-ec", "umask 022; arch=amd64"+install+"dpkg-deb -Znone --build p p.deb")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(f, err, "%s", out)
	seed, err := os.ReadFile(filepath.Join(dir, "p.deb"))
	require.NoError(f, err)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, file []byte) {
		deb := func() *io.SectionReader { return io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))) }
		archive, err := debbase.Unpack(t.Context(), deb(), filepath.Join(t.TempDir(), "scratch"))
		if err != nil {
			require.NotEqual(t, seed, file)
			return
		}
		defer archive.Close()
		list, err := debbase.ListOf(t.Context(), deb())
		require.NoError(t, err)
		err = archive.Each(&debbase.Name{List: list}, func(r *io.SectionReader) error { _, err := io.CopyN(io.Discard, r, r.Size()); return err })
		if err != nil {
			require.ErrorIs(t, err, debbase.ErrChanged)
		}
	})
}
