package install

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"redflag/agent/host/versions"
	"redflag/internal/base/durable"
	"redflag/payload/archive"
)

const (
	// filePayload is the temporary name of an archive while it is unpacked. It starts with a dot, so that it cannot
	// collide with the name of a payload.
	filePayload = ".payload"
)

// FileInstaller installs a single file. It writes the new version beside the old one, and then switches a link to
// it. Other installers use it to store their payloads.
type FileInstaller struct{ Store *versions.Store }

// Stage writes the file into the store.
func (f *FileInstaller) Stage(_ context.Context, job *Job) error {
	return f.writeVersion(job, job.writeFile)
}

// writeFile writes the job's payload, which is a single file, into dir.
func (j *Job) writeFile(dir string) error {
	path := filepath.Join(dir, j.New.FileName)
	if err := j.linkOrCopy(path); err != nil {
		return err
	}
	return os.Chmod(path, j.New.Mode()) // set the mode explicitly, so that the agent's umask has no effect
}

// linkOrCopy creates the file path with the job's payload. It avoids a copy if it can.
func (j *Job) linkOrCopy(path string) error {
	if j.Link != nil {
		if linked, err := j.Link(path); linked || err != nil {
			return err
		}
	}
	return durable.WriteSynced(path, versions.ModePrivate, j.Fill)
}

// writeVersion calls fill to write the new version into the store. A rollback reuses the stored copy instead, if that copy still
// matches the signed payload.
func (f *FileInstaller) writeVersion(job *Job, fill func(dir string) error) error {
	job.New.Unproven = true
	write := f.Store.Put
	if job.IsRollback {
		err := f.Store.Intact(&job.New)
		if err == nil {
			job.intact = true
			if err := f.Store.SaveRecord(job.New); !durable.IsFull(err) {
				return err
			}
			return nil // the record from the version's install will do
		}
		job.Log.Warn("kept version is not as it was signed; it is written again", "version", job.New.Version, "reason", err.Error())
		write = f.Store.Restore
	}
	if err := write(&job.New, fill); err != nil {
		return err
	}
	job.intact = true
	return nil
}

// ensureIntact returns an error unless the new version's files match the signed payload. It skips the check if this process has
// already written or verified the files.
func (f *FileInstaller) ensureIntact(job *Job) error {
	if job.intact {
		return nil
	}
	if err := f.Store.Intact(&job.New); err != nil {
		return err
	}
	job.intact = true
	return nil
}

// Apply switches the link to the new version.
func (f *FileInstaller) Apply(_ context.Context, job *Job) (Restart, error) {
	if err := f.ensureIntact(job); err != nil {
		return RestartNone, err
	}
	return RestartNone, f.Store.SwitchTo(job.New.Name, job.New.FolderName())
}

// Verify is CheckInstalled.
func (f *FileInstaller) Verify(ctx context.Context, job *Job) error {
	return f.CheckInstalled(ctx, job)
}

// Commit does nothing.
func (f *FileInstaller) Commit(context.Context, *Job) error { return nil }

// CheckInstalled returns an error unless the job's version is the current one, and its files match the signed
// payload.
func (f *FileInstaller) CheckInstalled(_ context.Context, job *Job) error {
	cur, err := f.Store.Current(job.New.Name)
	if err != nil {
		return err
	}
	if cur == nil || cur.FolderName() != job.New.FolderName() {
		return fmt.Errorf("version %s is not the current one", job.New.Version)
	}
	return f.Store.Intact(&job.New)
}

// Revert switches the link back to the directory that was current before the install. That directory is untouched,
// so it still has any changes that an administrator made.
func (f *FileInstaller) Revert(_ context.Context, job *Job) error {
	if job.Old == nil {
		return f.Store.Clear(job.New.Name)
	}
	return f.Store.SwitchTo(job.Old.Name, job.Old.FolderName())
}

// AfterRevert does nothing.
func (f *FileInstaller) AfterRevert(context.Context, *Job) error { return nil }

// Cleanup does nothing.
func (f *FileInstaller) Cleanup(context.Context, *Job) error { return nil }

// archiveInstaller is like FileInstaller, but unpacks an archive into the version's directory.
type archiveInstaller struct{ FileInstaller }

func (a *archiveInstaller) Stage(_ context.Context, job *Job) error {
	return a.writeVersion(job, func(dir string) error { return unpack(job, dir) })
}

// unpack writes the job's payload into dir, and extracts it there. The whole payload is verified before any of it is
// parsed as an archive.
func unpack(job *Job, dir string) error {
	packed := filepath.Join(dir, filePayload)
	if err := durable.WriteSynced(packed, 0o600, job.Fill); err != nil {
		return err
	}
	how := job.Spec()
	err := durable.WriteSynced(filepath.Join(dir, versions.FileList), 0o600, func(list io.Writer) error {
		return archive.Unpack(packed, dir, archive.Options{
			Limits: archive.Limits{Bytes: how.UnpackedSize, Files: how.UnpackedFiles}, Preserve: how.Preserve,
			Reserved: []string{filePayload, versions.FileRecord, versions.FileList},
		}, list)
	})
	if err != nil {
		return err
	}
	return os.Remove(packed)
}
