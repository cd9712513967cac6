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

// asOwner runs f with the permissions of the directory's owner. apt runs its transports as root, and has
// them write to a directory of its unprivileged user, who can plant symlinks there. apt's own transports
// switch to that user. This transport cannot, because only root may connect to the agent. So f runs
// on a thread with the user's file permissions, and the thread exits when f returns.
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
		runtime.LockOSThread() // never unlocked, so that no other goroutine gets the thread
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
