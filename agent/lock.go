package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"redflag/api"
	"redflag/internal/base/durable"
)

// errLocked says that another process has locked the data directory.
var errLocked = errors.New("locked by another process")

// lockDir locks the data directory for this process. Calling unlock or ending the
// process releases the lock.
func lockDir(dir string) (unlock func(), err error) {
	if err := durable.MkdirAll(dir, dataDirMode); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if durable.IsReadOnly(err) { // a lock needs no write access
		if existing, errRead := os.Open(filepath.Join(dir, "lock")); errRead == nil {
			f, err = existing, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	if err := lockFile(f); err != nil {
		defer f.Close()
		if errors.Is(err, errLocked) {
			return nil, api.Errorf(api.CodeConflict, "another agent runs on %s", dir).
				WithHint("stop it, or start this one with another --data-dir")
		}
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	return func() {
		unlockFile(f)
		_ = f.Close() // nothing was written
	}, nil
}
