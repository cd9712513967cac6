package boot

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"redflag/agent/host/versions"
	"redflag/internal/base/durable"
)

// RestoreInitramfs gives the held kernel the initramfs that it had at Hold. A rollback of packages does not rebuild
// that reliably. It does nothing if another build has replaced the kernel itself.
func (g GRUB) RestoreInitramfs() error {
	h, err := g.hold()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !h.Previous.Copied || g.otherBuild(h.Previous) {
		return err
	}
	for _, name := range h.Previous.files()[1:] {
		if err := g.copyFile(g.sys.Path(dirOwn, name), g.sys.Path("boot", name)); err != nil {
			return err
		}
	}
	return nil
}

// otherBuild reports whether /boot no longer has the build of a held kernel that its copy has.
func (g GRUB) otherBuild(held entry) bool {
	name := held.files()[0]
	then, err := versions.HashFile(g.sys.Path(dirOwn, name))
	now, _ := versions.HashFile(g.sys.Path("boot", name)) // a missing one differs
	return held.Copied && err == nil && now != then
}

// copies returns the names of the entry's files in dirOwn.
func (e entry) copies() []string {
	if !e.Copied {
		return nil
	}
	return e.files()
}

// hasRoomToCopy reports whether /boot can keep an entry's files beside a new kernel, a rebuilt initramfs and a temporary one.
func (g GRUB) hasRoomToCopy(e entry) bool {
	free, _, err := durable.DiskSpace(g.sys.Path("boot"))
	for _, name := range e.files() {
		free -= 3 * sizeOf(g.sys.Path("boot", name))
	}
	return err == nil && free > 0
}

// copyFile atomically makes to a copy of from. A hard link would not do, because dracut writes into the old file.
func (g GRUB) copyFile(from, to string) error {
	if sameContent(from, to) && !sameFile(from, to) { // a stored hold may consist of links
		return nil
	}
	temporary := g.sys.Path(dirOwn, "copy")
	if err := os.RemoveAll(temporary); err != nil {
		return err
	}
	if err := writeCopy(from, temporary); err != nil {
		return errors.Join(err, os.RemoveAll(temporary))
	}
	return durable.Rename(temporary, to)
}

// writeCopy writes a file to the disk. After a power cut, to may be incomplete.
func writeCopy(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	return durable.WriteSynced(to, info.Mode().Perm(), func(w io.Writer) error {
		_, err := io.Copy(w, source)
		return err
	})
}

// replaced reports whether a file in /boot has another content than at Hold.
func (g GRUB) replaced(name string) bool {
	return !sameContent(g.sys.Path("boot", name), g.sys.Path(dirOwn, name))
}

// sizeOf returns the bytes of a file, and 0 for a missing one.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

func sameContent(a, b string) bool {
	if sizeOf(a) != sizeOf(b) {
		return false
	}
	first, firstErr := versions.HashFile(a)
	second, secondErr := versions.HashFile(b)
	return firstErr == nil && secondErr == nil && first == second
}

func sameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}
