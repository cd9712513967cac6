package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// capNetBind is the capability to bind low ports, as Linux keeps it on disk.
const capNetBind = "\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// TestPermissionsOnDisk unpacks modes that would let others than the owner write, and
// those that need Preserve.
func TestPermissionsOnDisk(t *testing.T) {
	headers := []tar.Header{
		{Name: "./", Typeflag: tar.TypeDir, Mode: 0o777, Uname: "root", Gname: "root"},
		{Name: "open", Typeflag: tar.TypeReg, Mode: 0o666, Uname: "root", Gname: "root"},
		{Name: "run", Typeflag: tar.TypeReg, Mode: 0o777, Uname: "root", Gname: "root"},
		{Name: "helper", Typeflag: tar.TypeReg, Mode: 0o4775, Uname: "root", Gname: "root", PAXRecords: map[string]string{
			xattrPrefix + "security.capability": capNetBind, xattrPrefix + "system.posix_acl_access": "x",
		}},
		{Name: "drop/", Typeflag: tar.TypeDir, Mode: 0o777, Uname: "root", Gname: "root"},
		{Name: "spool/", Typeflag: tar.TypeDir, Mode: 0o1777, Uname: "daemon", Gname: "daemon"},
		{Name: "spool/deep/file", Typeflag: tar.TypeReg, Mode: 0o640, Uname: "daemon", Gname: "daemon"},
	}
	path := write(t, makeTar(t, headers))
	for name, preserve := range map[string]bool{"dropped": false, "preserved": true} {
		t.Run(name, func(t *testing.T) {
			if preserve {
				tier.Root(t)
			}
			size, err := Measure(path, preserve)
			require.NoError(t, err)
			dir := t.TempDir()
			var list bytes.Buffer
			require.NoError(t, Unpack(path, dir, Options{Limits: size.Limits, Preserve: preserve}, &list))
			require.NoError(t, Check(dir, bytes.NewReader(list.Bytes())))
			modes, owners := map[string]fs.FileMode{}, map[string][2]int{}
			for _, name := range []string{"open", "run", "helper", "drop", "spool", "spool/deep", "spool/deep/file"} {
				info, err := os.Lstat(filepath.Join(dir, name))
				require.NoError(t, err)
				modes[name], owners[name] = info.Mode(), ownerOf(info)
			}
			want := map[string]fs.FileMode{
				"open": 0o644, "run": 0o755, "helper": 0o755, "drop": fs.ModeDir | 0o755,
				"spool": fs.ModeDir | 0o755, "spool/deep": fs.ModeDir | 0o755, "spool/deep/file": 0o640,
			}
			if !preserve {
				require.Equal(t, want, modes)
				require.Equal(t, owners["open"], owners["spool"])
				require.True(t, size.Preservable)
				require.Contains(t, size.Dropped, "spool (sticky, writable by everybody, owner daemon:daemon)")
				return
			}
			want["helper"] |= fs.ModeSetuid
			want["spool"] = fs.ModeDir | fs.ModeSticky | 0o777
			require.Equal(t, want, modes)
			require.Equal(t, [2]int{1, 1}, owners["spool"], "daemon has this number everywhere")
			require.Equal(t, [2]int{1, 1}, owners["spool/deep/file"])
			require.Equal(t, []byte(capNetBind), xattr(filepath.Join(dir, "helper"), "security.capability"))
			require.Contains(t, size.Dropped, "helper (attribute system.posix_acl_access)")
		})
	}
}

func TestPreserveRefusesUnknownOwner(t *testing.T) {
	path := write(t, makeTar(t, []tar.Header{{Name: "a", Typeflag: tar.TypeReg, Mode: 0o644, Uname: "nobody-has-this-name"}}))
	err := Unpack(path, t.TempDir(), Options{Limits: Limits{Bytes: 1, Files: 1}, Preserve: true}, &bytes.Buffer{})
	require.ErrorContains(t, err, "create the user first")
}

// TestCheckNamesWhatChanged changes an unpacked directory in each way that matters.
func TestCheckNamesWhatChanged(t *testing.T) {
	path := write(t, makeTar(t, good))
	for how, change := range map[string]func(at func(string) string) error{
		`"bin/app" has other content`: func(at func(string) string) error { return os.WriteFile(at("bin/app"), []byte("bad"), 0o600) },
		`"bin/app" has permissions`:   func(at func(string) string) error { return os.Chmod(at("bin/app"), 0o777) },
		`"bin" has permissions`:       func(at func(string) string) error { return os.Chmod(at("bin"), 0o777) },
		`"bin/also" is gone`:          func(at func(string) string) error { return os.Remove(at("bin/also")) },
		`"bin/also" is no longer the same`: func(at func(string) string) error {
			return errors.Join(os.Remove(at("bin/also")), os.WriteFile(at("bin/also"), []byte("run"), 0o600))
		},
		`"etc/deep/up" leads elsewhere`:     func(at func(string) string) error { return relink("../../bin/also", at("etc/deep/up")) },
		`"etc/deep/app.conf" is of another`: func(at func(string) string) error { return relink("app.conf", at("etc/deep/app.conf")) },
	} {
		dir := t.TempDir()
		var list bytes.Buffer
		require.NoError(t, Unpack(path, dir, Options{Limits: Limits{Bytes: 100, Files: 100}}, &list))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "log"), nil, 0o600), "an application may write beside its files")
		require.NoError(t, Check(dir, bytes.NewReader(list.Bytes())))
		require.NoError(t, change(func(name string) string { return filepath.Join(dir, name) }))
		err := Check(dir, bytes.NewReader(list.Bytes()))
		require.ErrorIs(t, err, ErrChanged)
		require.ErrorContains(t, err, how)
	}
}

func relink(target, link string) error {
	if err := os.Remove(link); err != nil {
		return err
	}
	return os.Symlink(target, link)
}
