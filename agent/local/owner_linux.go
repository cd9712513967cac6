package local

import (
	"errors"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// asOwner runs f with the access rights of the owner of a directory. apt runs its transports as root,
// and lets them write to a directory of its unprivileged user, who can put links there. Its own
// transports become that user. This one cannot, because only root may connect to the agent, so
// f runs on a thread that has the user's rights to files, and ends with f.
func asOwner(dir string, f func() error) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 || os.Geteuid() != 0 {
		return f()
	}
	group := int(owner.Gid)
	if u, err := user.LookupId(strconv.Itoa(int(owner.Uid))); err == nil {
		if id, err := strconv.Atoi(u.Gid); err == nil {
			group = id
		}
	}
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // without unlocking, so that no other goroutine gets the thread
		if _, _, failed := unix.RawSyscall(unix.SYS_SETGROUPS, 0, 0, 0); failed != 0 {
			done <- failed
			return
		}
		if err := errors.Join(unix.Setfsgid(group), unix.Setfsuid(int(owner.Uid))); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	return <-done
}
