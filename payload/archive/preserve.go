package archive

import (
	"fmt"
	"io/fs"
	"os/user"
	"strconv"
	"strings"
)

// permissions returns the permissions that an entry gets on disk. Whoever could write
// to a file could change what others run, so only its owner may; a directory that all may
// write to, such as a spool, needs its sticky bit for that.
func permissions(mode fs.FileMode, preserve bool) fs.FileMode {
	const writeByOthers = 0o022
	if !preserve {
		return mode.Perm() &^ writeByOthers
	}
	if mode.IsDir() && mode&fs.ModeSticky != 0 {
		return mode & kept
	}
	return mode & kept &^ writeByOthers
}

// lost says what of an entry unpacking does not keep. An owner is only lost where it is
// not that of the first entry.
func (it *item) lost(first *item, preserve bool) (what []string) {
	if it.hard || it.mode&fs.ModeSymlink != 0 {
		return nil
	}
	gone := it.mode & kept &^ permissions(it.mode, preserve)
	for _, bit := range []struct {
		mode fs.FileMode
		name string
	}{{fs.ModeSetuid, "set-user-ID"}, {fs.ModeSetgid, "set-group-ID"}, {fs.ModeSticky, "sticky"}, {0o002, "writable by everybody"}} {
		if gone&bit.mode != 0 {
			what = append(what, bit.name)
		}
	}
	if !preserve && it.known && it.owner != first.owner {
		what = append(what, "owner "+it.String())
	}
	for name := range it.xattrs {
		if name == "security.selinux" || preserve && preservedXattr(name) {
			continue // a machine's own policy labels its files
		}
		what = append(what, "attribute "+name)
	}
	return what
}

// preservedXattr reports whether an extended attribute can be kept: access lists could
// let others write.
func preservedXattr(name string) bool {
	return name == "security.capability" || strings.HasPrefix(name, "user.")
}

// String implements fmt.Stringer.
func (o owner) String() string {
	name := func(name string, id int) string {
		if name == "" {
			return strconv.Itoa(id)
		}
		return name
	}
	return name(o.user, o.uid) + ":" + name(o.group, o.gid)
}

// ids returns the owner's numbers on this machine. A name that it does not know is an
// error: the number may be somebody else's here.
func (o owner) ids() (uid, gid int, err error) {
	uid, gid = o.uid, o.gid
	if o.user != "" {
		u, err := user.Lookup(o.user)
		if err != nil {
			return 0, 0, fmt.Errorf("its owner is not on this machine: %w; create the user first, or pack with tar --numeric-owner", err)
		}
		if uid, err = strconv.Atoi(u.Uid); err != nil {
			return 0, 0, fmt.Errorf("user %s: %w", o.user, err)
		}
	}
	if o.group != "" {
		g, err := user.LookupGroup(o.group)
		if err != nil {
			return 0, 0, fmt.Errorf("its group is not on this machine: %w; create the group first, or pack with tar --numeric-owner", err)
		}
		if gid, err = strconv.Atoi(g.Gid); err != nil {
			return 0, 0, fmt.Errorf("group %s: %w", o.group, err)
		}
	}
	return uid, gid, nil
}
