package durable

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// CanLink is true where RedFlag uses hard links to store a file only once.
const CanLink = true

// IsLinked reports whether a file has more than one hard link.
func IsLinked(path string) bool {
	var st unix.Stat_t
	return unix.Stat(path, &st) == nil && st.Nlink > 1
}

// LinkAsNew makes path a hard link to the file old, or returns the reason why it has not. It links only if old has no other name,
// and is like a file that this process creates at path. So it respects an SELinux label, a default ACL or a group that an
// administrator has given to the directory.
func LinkAsNew(old, path string) error {
	if IsLinked(old) {
		return errors.New("the file has another hard link already")
	}
	if err := WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	alike := slices.Equal(attributes(old), attributes(path))
	if err := os.Remove(path); err != nil {
		return err
	}
	if !alike {
		return fmt.Errorf("a new file at %s gets another owner, group, ACL or SELinux label", path)
	}
	return os.Link(old, path)
}

// attributes describes who owns a file, and what else besides its mode decides what may be done with it.
func attributes(path string) []string {
	var st unix.Stat_t
	err := unix.Lstat(path, &st)
	all := []string{fmt.Sprint(st.Uid, st.Gid, err)}
	for _, name := range []string{"security.selinux", "security.capability", "system.posix_acl_access"} {
		value := make([]byte, 4<<10)
		n, _ := unix.Lgetxattr(path, name, value) // an error means that the file has none
		all = append(all, string(value[:max(n, 0)]))
	}
	return all
}
