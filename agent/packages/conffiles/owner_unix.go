//go:build unix

package conffiles

import (
	"io/fs"
	"syscall"
)

// ownerOf returns the ids of a file's user and group, -1 where they are not known.
func ownerOf(info fs.FileInfo) (uid, gid int) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Uid), int(s.Gid)
	}
	return -1, -1
}
