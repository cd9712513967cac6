package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"

	"redflag/api"
	"redflag/consensus"
	"redflag/internal/base/durable"
	"redflag/node/identity"
)

// Recovering is a prepared recovery of a stopped node: it becomes the only voter of its cluster,
// with the state that it has. This is the way out when a majority of the voters is permanently
// lost. Nothing is changed before Do. The caller must call Close.
type Recovering struct {
	Node    identity.Runtime
	Others  []api.Node // the other nodes in the state
	Running []string   // addresses of other nodes that accept connections
	Kept    string     // directory to which Do moves the present state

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
	for _, n := range savedNodes(dataDir) {
		if n.ID != here.ID {
			r.Others = append(r.Others, n)
		}
	}
	r.Running = answering(ctx, r.Others)
	return r, nil
}

// Do makes the node the only voter in a copy of its state, and then moves the present state to Kept. After a crash it
// can be repeated.
func (r *Recovering) Do() error {
	dir, fresh := filepath.Join(r.dataDir, "cluster"), filepath.Join(r.dataDir, "cluster.copy")
	if exists(dir) || !exists(fresh) { // otherwise only the last step is left
		if err := r.recoverCopy(dir, fresh); err != nil {
			return errors.Join(err, os.RemoveAll(fresh))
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
	if err := copyDir(dir, fresh); err != nil {
		return fmt.Errorf("copy the state: %w", err)
	}
	return consensus.Recover(consensus.Config{NodeID: r.Node.ID, Addr: r.Node.Mesh, Dir: fresh})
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
