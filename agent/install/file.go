package install

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"redflag/agent/versions"
	"redflag/internal/durable"
	"redflag/payload/archive"
)

const (
	// filePayload holds the payload of an archive while it is unpacked. It starts with a
	// dot, and no payload's own name does.
	filePayload = ".payload"
)

// fileInstaller puts one file in place: the switch of a link is the install.
type fileInstaller struct{ store *versions.Store }

func (f *fileInstaller) repeatable() bool { return true }

func (f *fileInstaller) stage(_ context.Context, job *Job) error {
	return f.put(job, job.writeFile)
}

// writeFile writes a payload that is one file into dir.
func (j *Job) writeFile(dir string) error {
	path := filepath.Join(dir, j.New.FileName)
	if err := durable.WriteSynced(path, versions.ModePrivate, j.Fill); err != nil {
		return err
	}
	return os.Chmod(path, j.New.Mode()) // whatever the agent's umask is
}

// put stages the new version, unless the store keeps it already, as it was signed.
func (f *fileInstaller) put(job *Job, fill func(dir string) error) error {
	job.New.Unproven = true
	write := f.store.Put
	if job.Kept {
		err := f.store.Intact(&job.New)
		if err == nil {
			job.intact = true
			return f.store.SaveRecord(job.New)
		}
		job.Log.Warn("kept version is not as it was signed; it is written again", "version", job.New.Version, "reason", err.Error())
		write = f.store.Restore
	}
	if err := write(&job.New, fill); err != nil {
		return err
	}
	job.intact = true
	return nil
}

// ready returns nil if the files of the new version are as they were signed. They have
// lain on disk since an earlier run of the agent if this one did not write them.
func (f *fileInstaller) ready(job *Job) error {
	if job.intact {
		return nil
	}
	if err := f.store.Intact(&job.New); err != nil {
		return err
	}
	job.intact = true
	return nil
}

func (f *fileInstaller) apply(_ context.Context, job *Job) (Restart, error) {
	if err := f.ready(job); err != nil {
		return RestartNone, err
	}
	return RestartNone, f.store.SwitchTo(job.New.Name, job.New.FolderName())
}

func (f *fileInstaller) verify(ctx context.Context, job *Job) error { return f.holds(ctx, job) }
func (f *fileInstaller) commit(context.Context, *Job) error         { return nil }

// holds compares what is current on disk with what was signed.
func (f *fileInstaller) holds(_ context.Context, job *Job) error {
	cur, err := f.store.Current(job.New.Name)
	if err != nil {
		return err
	}
	if cur == nil || cur.FolderName() != job.New.FolderName() {
		return fmt.Errorf("version %s is not the current one", job.New.Version)
	}
	return f.store.Intact(&job.New)
}

// revert switches back to the directory that was current before the install. Its files are
// as they were then, also where an administrator had changed them.
func (f *fileInstaller) revert(_ context.Context, job *Job) error {
	if job.Old == nil {
		return f.store.Clear(job.New.Name)
	}
	return f.store.SwitchTo(job.Old.Name, job.Old.FolderName())
}

func (f *fileInstaller) failed(context.Context, *Job) error  { return nil }
func (f *fileInstaller) cleanup(context.Context, *Job) error { return nil }

// archiveInstaller puts a directory in place of a file.
type archiveInstaller struct{ fileInstaller }

func (a *archiveInstaller) stage(_ context.Context, job *Job) error {
	return a.put(job, func(dir string) error { return unpack(job, dir) })
}

// unpack verifies the payload as a whole before any of it is read as an
// archive, and unpacks it into dir.
func unpack(job *Job, dir string) error {
	packed := filepath.Join(dir, filePayload)
	if err := durable.WriteSynced(packed, 0o600, job.Fill); err != nil {
		return err
	}
	how := job.how()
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
