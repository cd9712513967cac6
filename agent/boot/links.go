package boot

import (
	"errors"
	"io/fs"
	"os"

	"redflag/agent/versions"
	"redflag/internal/durable"
)

// RestoreInitramfs gives the held kernel the initramfs that it had at Hold. A rollback of packages does not rebuild
// that reliably. It does nothing if another build has replaced the kernel itself.
func (g GRUB) RestoreInitramfs() error {
	h, err := g.hold()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !h.Previous.Linked || g.otherBuild(h.Previous) {
		return err
	}
	for _, name := range h.Previous.files()[1:] {
		if err := g.link(g.sys.Path(dirOwn, name), g.sys.Path("boot", name)); err != nil {
			return err
		}
	}
	return nil
}

// otherBuild reports whether /boot no longer has the build of a held kernel that its link has.
func (g GRUB) otherBuild(held entry) bool {
	name := held.files()[0]
	then, err := versions.HashFile(g.sys.Path(dirOwn, name))
	now, _ := versions.HashFile(g.sys.Path("boot", name)) // a missing one differs
	return held.Linked && err == nil && now != then
}

// links returns the names of the entry's files in dirOwn.
func (e entry) links() []string {
	if !e.Linked {
		return nil
	}
	return e.files()
}

// hasRoomToLink reports whether /boot can keep an entry's files beside a new kernel, a rebuilt initramfs and a temporary one.
func (g GRUB) hasRoomToLink(e entry) bool {
	free, _, err := durable.DiskSpace(g.sys.Path("boot"))
	for _, name := range e.files() {
		if info, err := os.Stat(g.sys.Path("boot", name)); err == nil {
			free -= 3 * info.Size()
		}
	}
	return err == nil && free > 0
}

// link atomically makes to a hard link to from.
func (g GRUB) link(from, to string) error {
	if sameFile(from, to) {
		return nil
	}
	temporary := g.sys.Path(dirOwn, "link")
	if err := os.RemoveAll(temporary); err != nil {
		return err
	}
	if err := os.Link(from, temporary); err != nil {
		return err
	}
	return durable.Rename(temporary, to)
}

// replaced reports whether a file in /boot is another one than at Hold.
func (g GRUB) replaced(name string) bool {
	return !sameFile(g.sys.Path("boot", name), g.sys.Path(dirOwn, name))
}

func sameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}
