package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/durable/sqlite"
	"redflag/node/identity"
	"redflag/trust"
	"redflag/trust/pki"
)

// unpackedDir is the directory, within the data directory, that holds a backup until it is restored.
const unpackedDir = "backup.unpacked"

// PrepareRestore checks whether the backup can be restored in dataDir, which may be new. A node whose
// identity is still there keeps it, because that knows the newest CA. addr is as in the function PrepareRestore.
func (b *Backup) PrepareRestore(ctx context.Context, dataDir, addr string) (r *Restoring, err error) {
	r = &Restoring{dataDir: dataDir}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return r, err
	}
	if r.lock, err = lockStopped(dataDir); err != nil {
		return r, err
	}
	r.unpacked = r.path(unpackedDir)
	if err := os.RemoveAll(r.unpacked); err != nil {
		return r, err
	}
	if err := unpack(b.File, b.Passphrase, r.unpacked, b.counter(ctx, "reading")); err != nil {
		return r, err
	}
	if r.file, r.Snapshot, err = OpenSnapshot(filepath.Join(r.unpacked, snapshotName), b.progressOf("checking")); err != nil {
		return r, err
	}
	if _, err := pki.LoadCredentials(r.path("identity")); err == nil {
		if err := r.inspect(ctx, r.path("identity"), addr); !errors.Is(err, errOtherSealingKey) {
			return r, err
		}
	}
	if exists(r.path("identity")) {
		r.KeptIdentity = r.path("identity.before-" + time.Now().UTC().Format(keptAt))
	}
	if err := identity.ReplaceKey(r.unpacked); err != nil {
		return r, fmt.Errorf("use the identity in the backup: %w", err)
	}
	return r, r.inspect(ctx, filepath.Join(r.unpacked, "identity"), addr)
}

// moveUnpacked moves the files of a backup into the data directory. What is there already stays: it is newer.
func (r *Restoring) moveUnpacked() error {
	if err := keepOwner(r.dataDir, unpackedDir); err != nil {
		return err
	}
	if r.KeptIdentity != "" {
		if err := durable.Rename(r.path("identity"), r.KeptIdentity); err != nil {
			return err
		}
	}
	return fs.WalkDir(os.DirFS(r.unpacked), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." || name == snapshotName {
			return err
		}
		if !exists(r.path(name)) {
			err = durable.Rename(filepath.Join(r.unpacked, name), r.path(name))
		} else if name == "swarm" || name == "mirror" { // their entries are independent of each other
			return nil
		}
		if err == nil && d.IsDir() {
			return fs.SkipDir
		}
		return err
	})
}

// Verify restores the backup in a temporary directory, and reads the databases and payloads there.
func (b *Backup) Verify(ctx context.Context) (c Contents, err error) {
	dir, err := os.MkdirTemp("", "redflag-verify-*")
	if err != nil {
		return c, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the system cleans up its temporary directory
	r, err := b.PrepareRestore(ctx, dir, "")
	if err != nil {
		return c, err
	}
	if err := errors.Join(r.Do(), r.Close()); err != nil { //nolint:contextcheck // a swap of files is not given up half-way
		return c, err
	}
	for _, name := range databases {
		if file := filepath.Join(dir, name); exists(file) {
			if err := sqlite.Check(ctx, file); err != nil {
				return c, err
			}
		}
	}
	if c, err = b.contents(r.Snapshot); err != nil {
		return c, err
	}
	return c, verifyPayloads(dir, r.artifacts, &c, b.counter(ctx, "hashing"))
}

func verifyPayloads(dir string, artifacts []api.Artifact, c *Contents, count *counter) error {
	for _, a := range artifacts {
		count.total += a.Length
	}
	for _, a := range artifacts {
		f, err := os.Open(filepath.Join(dir, "swarm", filepath.Base(a.InfoHash), "data"))
		if errors.Is(err, fs.ErrNotExist) {
			c.Missing = append(c.Missing, api.TargetPath(a.Name, a.Version))
			continue
		}
		if err != nil {
			return err
		}
		if err := errors.Join(trust.CopyVerified(io.Discard, io.TeeReader(f, count), a.Length, a.SHA256), f.Close()); err != nil {
			return count.unlessStopped(api.Errorf(api.CodeInvalid, "%s %s in the backup is damaged: %v", a.Name, a.Version, err).
				WithHint("the rest can be restored; make a backup on another node"))
		}
		c.Payloads++
	}
	return nil
}
