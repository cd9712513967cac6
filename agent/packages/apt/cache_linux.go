package apt

import (
	"io/fs"
	"os"
	"syscall"
)

// lockOwnDir locks a directory of this user until the result is closed. It does not wait, and follows no symlink:
// all users can create names in dirMemory.
func lockOwnDir(path string) (*os.File, error) {
	dir, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	var st syscall.Stat_t
	err = syscall.Fstat(int(dir.Fd()), &st)
	if err != nil || int(st.Uid) != os.Geteuid() {
		_ = dir.Close()
		return nil, fs.ErrPermission
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = dir.Close()
		return nil, err
	}
	return dir, nil
}
