package fetch

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/deltas/rebuild"
)

// The work of an interrupted rebuild is kept for interruptedLife, and for the last mostInterrupted files.
const (
	interruptedLife = 7 * 24 * time.Hour
	mostInterrupted = 4
)

// interruptedRebuilds has a directory of rebuild.Resume for each rebuild that has begun, named by the SHA-256 of the result. Errors are
// ignored: the rebuild reports its own, and expire tries again.
type interruptedRebuilds struct{ dir string }

// resume calls run with the directory for the pieces of c. The pieces stay if the rebuild can be continued, because ctx has
// ended or the memory ran short. Otherwise they are removed before the next rebuild needs the space. No other rebuild may run.
func (u interruptedRebuilds) resume(ctx context.Context, c api.Content, run func(pieces string) error) error {
	err := run(u.begin(c))
	canContinue := ctx.Err() != nil || errors.Is(err, rebuild.ErrMemory)
	if !canContinue {
		u.end(c)
	}
	return err
}

// begin returns the directory for the rebuild of c. No other rebuild may run.
func (u interruptedRebuilds) begin(c api.Content) string {
	path, now := filepath.Join(u.dir, c.SHA256), time.Now()
	u.tidy()
	_ = os.MkdirAll(path, 0o700)
	_ = os.Chtimes(path, now, now)
	u.expire(c.SHA256)
	return path
}

// end removes the directory for the rebuild of c. No other rebuild may run: the same file can be a payload and a package.
func (u interruptedRebuilds) end(c api.Content) { _ = os.RemoveAll(filepath.Join(u.dir, c.SHA256)) }

// tidy removes the temporary files that a crash has left, and the directories without any work. No rebuild may run.
func (u interruptedRebuilds) tidy() {
	entries, _ := os.ReadDir(u.dir)
	for _, entry := range entries {
		path := filepath.Join(u.dir, entry.Name())
		if info, err := entry.Info(); err == nil {
			rebuild.Tidy(path)
			_ = os.Chtimes(path, info.ModTime(), info.ModTime()) // expire goes by it
		}
	}
}

// expire removes the directories that are too old or too many, but not the one named current. No rebuild may run.
func (u interruptedRebuilds) expire(current string) {
	entries, _ := os.ReadDir(u.dir)
	var dirs []fs.FileInfo
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			dirs = append(dirs, info)
		}
	}
	slices.SortFunc(dirs, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for i, dir := range dirs {
		if dir.Name() != current && (i >= mostInterrupted || time.Since(dir.ModTime()) > interruptedLife) {
			_ = os.RemoveAll(filepath.Join(u.dir, dir.Name()))
		}
	}
}

// abandon removes the pieces that resume has kept, once the download has given up their delta. If another rebuild has the
// turn, they are left to expire instead, because the download of the whole file must not wait for that rebuild.
func (r *rebuilds) abandon(c api.Content) {
	select {
	case r.turn <- struct{}{}:
		r.interrupted.end(c)
		<-r.turn
	default:
	}
}

// expireInterrupted removes the work of rebuilds that nobody has continued, once a day until ctx ends.
func (r *rebuilds) expireInterrupted(ctx context.Context) {
	for range backoff.NowAndEvery(ctx, 24*time.Hour) {
		_ = r.exclusively(ctx, rebuild.Needs{}, func() error { // it fails only if ctx has ended
			r.interrupted.expire("")
			return nil
		})
	}
}
