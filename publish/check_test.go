package publish

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// bundleOf packs files, whose modes are 0755 unless their name ends in "-".
func bundleOf(t *testing.T, files map[string]string) string {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for name, content := range files {
		mode := int64(0o755)
		if name[len(name)-1] == '-' {
			name, mode = name[:len(name)-1], 0o644
		}
		require.NoError(t, w.WriteHeader(&tar.Header{Name: "./" + name, Typeflag: tar.TypeReg, Mode: mode, Size: int64(len(content))}))
		_, err := w.Write([]byte(content))
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	path := filepath.Join(t.TempDir(), "bundle.tar")
	require.NoError(t, os.WriteFile(path, b.Bytes(), 0o600))
	return path
}

func TestScriptsThatCannotStartAreRefused(t *testing.T) {
	const good = "#!/bin/sh\nexit 0\n"
	p := &Publisher{}
	for want, files := range map[string]map[string]string{
		"":                        {"install": good, "rollback": good, "README-": "text"},
		"no program called":       {"folder/install": good},
		"it is not executable":    {"install-": good},
		"Windows line endings":    {"install": good, "verify": "#!/bin/sh\r\nexit 0\r\n"},
		"names no interpreter":    {"install": "exit 0\n"},
		"by its whole path":       {"install": good, "rollback": "#!sh\n"},
		`the program "pre": its `: {"install": "\x7fELF\x00", "pre": ""},
	} {
		err := p.checkScripts(bundleOf(t, files), false)
		if want == "" {
			require.NoError(t, err)
			continue
		}
		require.ErrorContains(t, err, want)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err))
	}
	require.NoError(t, p.checkScripts(bundleOf(t, map[string]string{"run": good}), false), "one that is only run")
}

func TestNamesThatModulesCannotGetAreRefused(t *testing.T) {
	require.NoError(t, checkModule(bundleOf(t, map[string]string{"a.bin": "x"}), true))
	for _, name := range []string{"a b", "a/b", "a\u00a0b", "a\nb"} {
		require.ErrorContains(t, checkModule(bundleOf(t, map[string]string{name: "x"}), true), "rename it")
	}
	require.ErrorContains(t, checkModule("/tmp/a b", false), "rename it")
	require.NoError(t, checkModule("/tmp/größe.bin", false))
}

// debOf builds a package with the machine's own dpkg-deb.
func debOf(t *testing.T, arch, packer string) string {
	t.Helper()
	tier.Programs(t, "dpkg-deb")
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "pkg", "DEBIAN"), 0o755))
	control := "Package: probe\nVersion: 1:1.0~rc1-2\nArchitecture: " + arch + "\nMaintainer: nobody <nobody@example.invalid>\nDescription: a probe\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pkg", "DEBIAN", "control"), []byte(control), 0o644))
	path := filepath.Join(dir, "probe.deb")
	out, err := exec.Command("dpkg-deb", "--root-owner-group", "-Z"+packer, "--build", filepath.Join(dir, "pkg"), path).CombinedOutput()
	require.NoError(t, err, string(out))
	return path
}

func TestPackagesGoToTheirArchitecture(t *testing.T) {
	for _, packer := range []string{"xz", "gzip", "zstd", "none"} {
		p := &Publisher{For: &api.TargetFor{OS: []string{"linux"}}}
		require.NoError(t, p.checkDeb(debOf(t, "armhf", packer)), packer)
		require.Equal(t, &api.TargetFor{OS: []string{"linux"}, Arch: []string{"arm"}}, p.For)
	}
	p := &Publisher{}
	require.NoError(t, p.checkDeb(debOf(t, "all", "gzip")))
	require.Nil(t, p.For)
	p.For = &api.TargetFor{Arch: []string{"amd64"}}
	require.ErrorContains(t, p.checkDeb(debOf(t, "arm64", "gzip")), "is for arm64 machines, and not for amd64")
	text := filepath.Join(t.TempDir(), "notes.deb")
	require.NoError(t, os.WriteFile(text, []byte("hello"), 0o600))
	require.ErrorContains(t, p.checkDeb(text), "is not a Debian package")
}
