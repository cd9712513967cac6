package snapshots

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/durable/sqlite"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// unpackedDir is the directory, within the data directory, that holds a backup until it is restored.
const unpackedDir = "backup.unpacked"

// PrepareRestore checks whether the backup can be restored in dataDir, which may be new. A node whose
// identity is still there keeps it, because that knows the newest CA. addr is as in the function PrepareRestore.
func (b *Backup) PrepareRestore(ctx context.Context, dataDir, addr string) (*Restoring, error) {
	return b.prepareRestore(ctx, dataDir, addr, into)
}

// prepareRestore gives the files of the backup to the sink that sinkFor returns for their directory.
func (b *Backup) prepareRestore(ctx context.Context, dataDir, addr string, sinkFor func(dir string) sink) (r *Restoring, err error) {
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
	if err := unpack(b.File, b.Passphrase, sinkFor(r.unpacked), b.counter(ctx, "reading")); err != nil {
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
		if err != nil || name == "." || name == snapshotName || name == runtimeName {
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

// Verify restores the backup in a temporary directory, and reads the databases there. It only hashes the payloads.
func (b *Backup) Verify(ctx context.Context) (c Contents, err error) {
	dir, remove, err := makeWorkDir()
	if err != nil {
		return c, err
	}
	defer remove()
	sums := payloadSums{}
	r, err := b.prepareRestore(ctx, dir, "", sums.instead)
	if err != nil {
		return c, explainFull(err, dir)
	}
	if err := errors.Join(r.Do(), r.Close()); err != nil { //nolint:contextcheck // a swap of files is not given up half-way
		return c, explainFull(err, dir)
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
	return c, sums.compare(r.artifacts, &c)
}

// payloadSums has the SHA-256 of each payload in a backup, by the name of its file.
type payloadSums map[string]string

// instead returns a sink that writes all files below dir but payloads, packages and images.
func (sums payloadSums) instead(dir string) sink {
	return func(name string, content io.Reader) error {
		if !isBelow(payloadFiles, name) {
			return into(dir)(name, content)
		}
		if isPayload, _ := path.Match("swarm/*/data", name); !isPayload {
			return nil
		}
		sum := sha256.New()
		_, err := io.Copy(sum, content)
		sums[name] = hex.EncodeToString(sum.Sum(nil))
		return err
	}
}

func (sums payloadSums) compare(artifacts []api.Artifact, c *Contents) error {
	for _, a := range artifacts {
		switch sum, ok := sums["swarm/"+a.InfoHash+"/data"]; {
		case !ok:
			c.Missing = append(c.Missing, api.TargetPath(a.Name, a.Version))
		case sum != a.SHA256:
			return api.Errorf(api.CodeInvalid, "%s %s in the backup is damaged: its hash is %s instead of %s", a.Name, a.Version, sum, a.SHA256).
				WithHint("the rest can be restored; make a backup on another node")
		default:
			c.Payloads++
		}
	}
	return nil
}
