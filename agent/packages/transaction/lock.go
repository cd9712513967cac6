//go:build unix

package transaction

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"redflag/internal/base/backoff"
)

// lockEvery is how often a lock is tried that another package manager holds.
const lockEvery = 250 * time.Millisecond

// AwaitLock returns once no package manager holds the lock of path.
func AwaitLock(ctx context.Context, path string) error {
	release, err := lockFile(ctx, path, unix.F_SETLK)
	if err == nil {
		release()
	}
	return err
}

// Lock takes a package manager's lock for the agent's own process.
func Lock(ctx context.Context, path string) (unlock func(), err error) {
	return lockFile(ctx, path, setOwnLock)
}

// takeLocks takes the lock that the command wants to be held, once nobody holds the
// other one.
func takeLocks(ctx context.Context, c Command) (unlock func(), err error) {
	unlock = func() {}
	if c.HoldLock != "" {
		if unlock, err = lockFile(ctx, c.HoldLock, unix.F_SETLK); err != nil {
			return nil, err
		}
	}
	if c.AwaitLock != "" {
		if err := AwaitLock(ctx, c.AwaitLock); err != nil {
			unlock()
			return nil, err
		}
	}
	return unlock, nil
}

// lockFile takes the kind of lock that package managers take on path.
func lockFile(ctx context.Context, path string, command int) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	for range backoff.NowAndEvery(ctx, lockEvery) {
		if err := unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: unix.F_WRLCK}); err == nil {
			return func() { _ = f.Close() }, nil
		}
	}
	_ = f.Close()
	return nil, fmt.Errorf("another package manager still holds %s; see which: fuser -v %s: %w", path, path, ctx.Err())
}
