package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/gofrs/flock"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/migrate"
	"redflag/internal/base/durable"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// Recovering is a prepared recovery of a stopped node: it becomes the only voter of its cluster,
// with the state that it has. This is the way out when a majority of the voters is permanently
// lost. Nothing is changed before Do. The caller must call Close.
type Recovering struct {
	Node    identity.Runtime
	Others  []api.Node // the other nodes in the state
	Running []string   // addresses of other nodes that accept connections
	Kept    string     // directory to which Do moves the present state
	// Stored says whether Do migrates the state. Afterwards, Report says how that went; it is nil without a migration.
	Stored migrate.Stored
	Report *migrate.Report

	dataDir string
	lock    *flock.Flock
}

// PrepareRecovery locks the data directory of a stopped node, and looks for other nodes that are
// running.
func PrepareRecovery(ctx context.Context, dataDir string) (*Recovering, error) {
	here, err := identity.ReadRuntime(dataDir)
	if err != nil {
		return nil, fmt.Errorf("%s is not the data directory of a node: %w", dataDir, err)
	}
	r := &Recovering{Node: here, Kept: keptState(dataDir), dataDir: dataDir}
	if r.lock, err = lockStopped(dataDir); err != nil {
		return nil, err
	}
	if r.Stored, err = consensus.Inspect(filepath.Join(dataDir, "cluster")); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	for _, n := range append(savedNodes(dataDir), r.Stored.Nodes...) { // a killed node may know the others only from its log
		if n.ID != here.ID && !slices.ContainsFunc(r.Others, func(o api.Node) bool { return o.ID == n.ID }) {
			r.Others = append(r.Others, n)
		}
	}
	r.Running = answering(ctx, r.Others)
	return r, nil
}

// DowngradeFile is the snapshot that an upgraded node saves in its data directory for the last release.
const DowngradeFile = "before-upgrade.snapshot"

// copyName is the directory in which a recovery builds the new state. It is complete if the directory cluster is missing.
const copyName = "cluster.copy"

// Do makes the node the only voter in a copy of its state, and then moves the present state to Kept. After a crash it
// can be repeated.
func (r *Recovering) Do() error {
	dir, fresh := filepath.Join(r.dataDir, "cluster"), filepath.Join(r.dataDir, copyName)
	if exists(dir) || !exists(fresh) { // otherwise only the last step is left
		if err := r.recoverCopy(dir, fresh); err != nil {
			return errors.Join(err, os.RemoveAll(fresh))
		}
		// A file from an earlier upgrade is not the way back from this one.
		if stale := filepath.Join(r.dataDir, DowngradeFile); r.Report != nil && exists(stale) {
			if err := durable.Rename(stale, filepath.Join(dir, DowngradeFile)); err != nil {
				return err
			}
		}
		if err := durable.Rename(dir, r.Kept); err != nil {
			return err
		}
	}
	return durable.Rename(fresh, dir)
}

func (r *Recovering) recoverCopy(dir, fresh string) error {
	if err := os.RemoveAll(fresh); err != nil {
		return err
	}
	size, err := sizeOf(r.dataDir, []string{"cluster"})
	if err != nil {
		return fmt.Errorf("measure the state: %w", err)
	}
	need := 2 * size // the copy, and then a snapshot in it
	if free, _, err := durable.DiskSpace(r.dataDir); err == nil && free < need {
		return errNoRoom(r.dataDir, need)
	}
	if err = copyDir(dir, fresh); err != nil {
		err = fmt.Errorf("copy the state: %w", err)
	} else {
		r.Report, err = consensus.Recover(consensus.Config{NodeID: r.Node.ID, Addr: r.Node.Mesh, Dir: fresh})
	}
	if durable.IsFull(err) { // a snapshot is not compressed, unlike the state
		return errNoRoom(r.dataDir, 2*need)
	}
	if err != nil || r.Report == nil {
		return err
	}
	creds, err := pki.LoadCredentials(filepath.Join(r.dataDir, "identity"))
	if err != nil {
		return fmt.Errorf("read the node's identity: %w", err)
	}
	return r.Report.CheckKey(r.Node.ID, creds.KeyID(), r.dataDir)
}

func errNoRoom(dataDir string, need int64) error {
	return api.Errorf(api.CodeConflict, "the disk of %s has no room for a copy of the cluster's database: nothing was changed", dataDir).
		WithHint("make sure that it has at least %s free, and try again", api.Bytes(need))
}

// Close unlocks the data directory.
func (r *Recovering) Close() error {
	return errors.Join(keepOwner(r.dataDir, stateFiles...), r.lock.Unlock())
}

// copyDir copies a directory of regular files. It follows no link out of the directory: it runs as
// root, and another user may write there.
func copyDir(from, to string) error {
	root, err := os.OpenRoot(from)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	return fs.WalkDir(root.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		}
		in, err := root.Open(name)
		if err != nil {
			return err
		}
		defer in.Close()
		return durable.WriteSynced(filepath.Join(to, name), 0o600, func(out io.Writer) error {
			_, err := io.Copy(out, in)
			return err
		})
	})
}
