package snapshots

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"redflag/api"
	"redflag/internal/base/durable"
)

const (
	// workDirPrefix is no name that an operator would choose, because such directories get deleted.
	workDirPrefix = ".redflag-unfinished-"
	// workDirLifetime is longer than a backup takes, and shorter than the time between daily ones.
	workDirLifetime = 20 * time.Hour
)

// makeWorkDir creates a directory for the state and the histories. It avoids /tmp, which is often kept in the
// memory that the node needs.
func makeWorkDir() (dir string, remove func(), err error) {
	if os.Getenv("TMPDIR") == "" && runtime.GOOS == "linux" {
		if dir, remove, err = makeWorkDirIn("/var/tmp"); err == nil {
			return dir, remove, nil
		}
	}
	dir, remove, err = makeWorkDirIn(os.TempDir())
	if err != nil {
		return "", nil, api.Errorf(api.CodeInvalid, "cannot create a temporary directory: %v", err).WithHint("name a writable directory in TMPDIR")
	}
	return dir, remove, nil
}

// makeWorkDirIn first removes the directories that killed commands have left in parent. In a container, nothing else does.
func makeWorkDirIn(parent string) (dir string, remove func(), err error) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		path := filepath.Join(parent, e.Name())
		if strings.HasPrefix(e.Name(), workDirPrefix) && isAbandoned(path) {
			_ = os.RemoveAll(path) // it may belong to another user
		}
	}
	if dir, err = os.MkdirTemp(parent, workDirPrefix); err != nil {
		return "", nil, err
	}
	lock := directoryLock(dir)
	_, _ = lock.TryLock() // isAbandoned allows for file systems that cannot do this
	return dir, func() {
		_ = lock.Close()
		_ = os.RemoveAll(dir) // a later backup removes what is left
	}, nil
}

// isAbandoned reports whether the command that created a work directory has ended.
func isAbandoned(dir string) bool {
	info, err := os.Lstat(dir)
	if err != nil || time.Since(info.ModTime()) < time.Minute { // a new directory is not locked yet
		return false
	}
	lock := directoryLock(dir)
	defer lock.Close() //nolint:errcheck // nothing was written
	free, err := lock.TryLock()
	if err != nil { // some systems, such as Windows, cannot lock a directory
		return time.Since(info.ModTime()) > workDirLifetime
	}
	return free
}

// directoryLock opens nothing but a directory: any user can put a pipe of that name into /var/tmp.
func directoryLock(dir string) *flock.Flock { return flock.New(dir+"/.", flock.SetFlag(os.O_RDONLY)) }

func explainFull(err error, workDir string) error {
	if !durable.IsFull(err) {
		return err
	}
	return api.Errorf(api.CodeInvalid, "%s has no room for the state and the histories", filepath.Dir(workDir)).WithHint("name another directory in TMPDIR")
}
