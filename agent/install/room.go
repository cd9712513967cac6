package install

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// A bad version may fill the disk, so a rollback must work without free space, unless it has to write the old version anew.

const (
	// fileReserve takes up reserveSize bytes in an artifact's directory. A rollback deletes it, to make room for the small
	// files with which the agent calls dpkg, a module or a script.
	fileReserve = ".reserve"
	reserveSize = 256 << 10
)

// keepReserve creates the reserve of a job's artifact if that is missing. A file and an archive need none, because their
// rollback only switches a link. A patch set needs far more.
func (e *Engine) keepReserve(job *Job) {
	if kind := job.Spec().Kind(); kind == api.InstallFile || kind == api.InstallArchive || kind == api.InstallPatches {
		return
	}
	path := e.Store.Path(job.New.Name, fileReserve)
	if info, err := os.Stat(path); err == nil && info.Size() == reserveSize {
		return
	}
	if err := occupy(path, reserveSize); err != nil {
		job.Log.Warn("no disk space set aside for a rollback", telemetry.KeyError, err)
		e.useReserve(job)
	}
}

// useReserve gives the reserve of a job's artifact back to the disk.
func (e *Engine) useReserve(job *Job) {
	_ = os.Remove(e.Store.Path(job.New.Name, fileReserve)) // the rollback is tried without it too
}

// occupy writes a file that no file system can compress.
func occupy(path string, size int64) error {
	return durable.WriteSynced(path, 0o600, func(w io.Writer) error {
		_, err := io.CopyN(w, rand.Reader, size)
		return err
	})
}

// CheckRoomForRollback returns the error of a full disk if the job is an operator's rollback, and one of dirs has no room for
// need bytes. The job then waits, because a package manager that runs out of space leaves neither version working. If little
// seems free, the function tries to write that much, because root may use more than the system reports.
func (j *Job) CheckRoomForRollback(need int64, dirs ...string) error {
	if !j.IsRollback && !j.Earlier {
		return nil
	}
	for _, dir := range dirs {
		probe := filepath.Join(dir, ".redflag-room")
		_ = os.Remove(probe) // only a crash leaves it
		if free, _, err := durable.DiskSpace(dir); err != nil || free >= need {
			continue
		}
		err := occupy(probe, need)
		_ = os.Remove(probe) // it may not have been created
		if durable.IsFull(err) {
			return fmt.Errorf("the rollback needs %s in %s: %w", api.Bytes(need), dir, err)
		}
	}
	return nil
}
