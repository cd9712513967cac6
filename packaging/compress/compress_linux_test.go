package main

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
	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
)

// build returns a package with the project's own configuration, and a part of this program as its only file.
func build(t *testing.T, format, version string) (path string, program []byte) {
	t.Helper()
	nfpm, err := filepath.Abs("../../.bin/nfpm")
	require.NoError(t, err)
	if _, err := os.Stat(nfpm); err != nil {
		tier.Missing(t, "there is no nfpm; run: make package")
	}
	dir := t.TempDir()
	config, _, _ := strings.Cut(string(read(t, "../nfpm.yaml")), "\nscripts:")
	config = strings.Replace(config, "scripts: {postremove: packaging/postremove.sh}", "", 1)
	config = strings.Replace(config, "changelog: changelog.yaml", "contents: [{src: program, dst: /program}]", 1)
	program = append([]byte(version), read(t, "/proc/self/exe")[:1<<20]...)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "nfpm.yaml"), []byte(config), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "program"), program, 0o644))
	path = filepath.Join(dir, "redflag."+format)
	run(t, dir, "ARCH=all SOURCE_DATE_EPOCH=1700000000 PACKAGE_VERSION="+version+" '"+nfpm+"' package --target redflag."+format)
	require.NoError(t, compress(t.Context(), path))
	return path, program
}

func run(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, string(output))
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return b
}

func section(b []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}

func TestPackagesUnpackAndGetDeltas(t *testing.T) {
	tier.CI(t, "needs the nfpm that make package installs")
	tier.Programs(t, "xz", "dpkg-deb", "rpm", "rpm2cpio", "cpio")
	for format, unpack := range map[string]string{
		"deb": "dpkg-deb --fsys-tarfile redflag.deb | tar --extract --to-stdout >unpacked",
		"rpm": "rpm --checksig redflag.rpm; rpm2cpio redflag.rpm | cpio --extract --to-stdout >unpacked",
	} {
		t.Run(format, func(t *testing.T) {
			old, installed := build(t, format, "1.0.0")
			path, _ := build(t, format, "1.0.10")
			again, _ := build(t, format, "1.0.10")
			fresh := read(t, path)
			require.True(t, bytes.Equal(fresh, read(t, again)), "the build is reproducible")
			require.ErrorIs(t, compress(t.Context(), again), errLayout)
			run(t, filepath.Dir(path), unpack+"; cmp program unpacked")
			_, err := pkgbase.ListOf(t.Context(), section(read(t, old)))
			require.NoError(t, err, "a node can use it as a base")

			base := rebuild.Unpacked(func(add func(*io.SectionReader) error) error { return add(section(installed)) })
			_, err = rebuild.Make(t.Context(), path+".delta", base, section(fresh), rebuild.Options{Level: 3, Version: rebuild.VersionProbes})
			require.NoError(t, err)
			delta := read(t, path+".delta")
			require.Less(t, len(delta), len(fresh)/20)
			var rebuilt bytes.Buffer
			require.NoError(t, rebuild.Apply(t.Context(), &rebuilt, base, int64(len(fresh)), bytes.NewReader(delta), path+".scratch"))
			require.True(t, bytes.Equal(fresh, rebuilt.Bytes()))
		})
	}
}
