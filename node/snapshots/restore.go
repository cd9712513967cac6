package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gofrs/flock"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/migrate"
	"redflag/consensus/state"
	"redflag/internal/base/durable"
	"redflag/node/identity"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// probeTimeout bounds the search for nodes that are still running.
const probeTimeout = 2 * time.Second

// stateFiles are the patterns of the files that a restore or a recovery creates.
var stateFiles = []string{"cluster*", "lock"}

// Restoring is a prepared restore of a stopped node. Nothing is changed before Do. The caller
// must call Close.
type Restoring struct {
	Snapshot *consensus.SnapshotFile
	Node     api.Node   // this node's record in the restored state
	Others   []api.Node // nodes in the snapshot that the restore removes
	Running  []string   // addresses of other nodes that still accept connections
	Kept     string     // directory to which the present state is moved, empty if there is none
	Paused   []string   // rollouts that were running, and wait for an operator after the restore
	// Revived has the commands that repeat the revocations which only the present state has.
	Revived []string
	// KeptIdentity is the directory to which the node's identity is moved, if a backup replaces it.
	KeptIdentity string
	// Former has the addresses that the node had, as far as they are known.
	Former identity.Runtime

	dataDir   string
	file      *os.File
	lock      *flock.Flock
	record    state.RecordRestore
	artifacts []api.Artifact
	unpacked  string // the directory with the files of a backup
}

// PrepareRestore checks whether a stopped node can be restored from a snapshot file: the file
// must be complete and from the node's own cluster, and the node's sealing key must decrypt
// its secrets. addr is the new mesh address of the node; if it is empty, the old one remains.
func PrepareRestore(ctx context.Context, dataDir, file, addr string, progress func(done, total int64)) (r *Restoring, err error) {
	r = &Restoring{dataDir: dataDir}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	_, err = pki.LoadCredentials(r.path("identity"))
	if errors.Is(err, pki.ErrNotEnrolled) {
		return r, api.Errorf(api.CodeInvalid, "%s holds no identity of a node", dataDir).
			WithHint("restore on a node of this cluster, or first copy the directory identity from the backup of one")
	}
	if err != nil {
		return r, err
	}
	if r.lock, err = lockStopped(dataDir); err != nil {
		return r, err
	}
	if r.file, r.Snapshot, err = OpenSnapshot(file, progress); err != nil {
		return r, err
	}
	return r, r.inspect(ctx, r.path("identity"), addr)
}

// OpenSnapshot opens a snapshot file and verifies its checksums. The caller must close the
// file.
func OpenSnapshot(path string, progress func(done, total int64)) (*os.File, *consensus.SnapshotFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	s, err := consensus.OpenSnapshot(f, info.Size(), progress)
	if err != nil {
		_ = f.Close() // the first error says more
		return nil, nil, api.Errorf(api.CodeInvalid, "%s: %v", path, err).
			WithHint("nothing was changed; use another file")
	}
	return f, s, nil
}

// lockStopped locks the data directory of a stopped node. It returns an error if the node is
// running.
func lockStopped(dataDir string) (*flock.Flock, error) {
	lock := flock.New(filepath.Join(dataDir, "lock"))
	if ok, err := lock.TryLock(); err != nil || !ok {
		return nil, errors.Join(api.Errorf(api.CodeConflict, "a node runs on %s", dataDir).WithHint("stop it first"), err)
	}
	if err := durable.CheckFormat(dataDir, "data directory", replica.DataFormat); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func (r *Restoring) path(elem ...string) string {
	return filepath.Join(append([]string{r.dataDir}, elem...)...)
}

// inspect restores the snapshot to a temporary directory, to test whether that works, and
// collects there what the operator has to know before the restore.
func (r *Restoring) inspect(ctx context.Context, identityDir, addr string) error {
	creds, err := pki.LoadCredentials(identityDir)
	if err != nil {
		return err
	}
	if want := creds.Identity().ClusterID; r.Snapshot.Info.ClusterID != want {
		return api.Errorf(api.CodeInvalid, "the file is from cluster %s, but this node belongs to %s", r.Snapshot.Info.ClusterID, want).
			WithHint("nothing was changed; use a file of this cluster or, if the node has founded a new one by mistake, move its data directory away")
	}
	trial := r.path("cluster.trial")
	if err := os.RemoveAll(trial); err != nil {
		return err
	}
	m, err := state.Open(trial)
	if err != nil {
		return err
	}
	defer func() { _ = m.Close(); _ = os.RemoveAll(trial) }()
	if err := m.Restore(r.Snapshot.State()); err != nil { //nolint:contextcheck // a swap of files is not given up half-way
		return err
	}
	if err := migrate.Snapshot(m, time.Now()); err != nil {
		return err
	}
	cluster, _ := m.Cluster()
	if r.record, err = recordFor(&cluster, creds, identityDir); err != nil {
		return err
	}
	r.Paused, r.artifacts = m.PausedByRestore(), m.Artifacts()
	id := creds.Identity()
	have, known := m.Node(id.ID)
	r.Former = r.formerAddresses(have.MeshAddr)
	r.Node = api.Node{ID: id.ID, Region: id.Region, KeyID: creds.KeyID(), MeshAddr: meshAddr(r.Former.Mesh, addr), NonVoter: false}
	if r.Node.MeshAddr == "" {
		return api.Errorf(api.CodeInvalid, "the snapshot has no address of node %s", id.ID).WithHint("pass its mesh address: --mesh-advertise HOST:PORT")
	}
	for _, n := range m.Nodes() {
		if n.ID != id.ID || !known || n.KeyID != r.Node.KeyID {
			r.Others = append(r.Others, n)
		}
	}
	// Some nodes may have joined after the snapshot.
	r.Running = answering(ctx, slices.DeleteFunc(append(slices.Clone(r.Others), savedNodes(r.dataDir)...), func(n api.Node) bool {
		return n.ID == r.Node.ID || n.MeshAddr == r.Node.MeshAddr
	}))
	if exists(r.path("cluster")) {
		r.Kept = keptState(r.dataDir)
		readSaved(r.dataDir, func(present *state.Machine) { r.Revived = revived(m, present) })
	}
	return nil
}

// keptState returns the directory in which the state of a node is kept before it is replaced.
func keptState(dataDir string) string {
	return filepath.Join(dataDir, "cluster.before-"+time.Now().UTC().Format(keptAt))
}

// keptAt is the format of the time in the names of what a restore moves aside.
const keptAt = "20060102T150405"

var errOtherSealingKey = api.Errorf(api.CodeInvalid, "this node's sealing key does not open the cluster's keys in the snapshot").
	WithHint("nothing was changed; if the key was rotated since, use a newer snapshot, or the directory identity from a backup of that time")

// recordFor returns the record of the restore, with the node's CA if that is newer than the snapshot's:
// agents trust no other. It returns errOtherSealingKey if the node cannot decrypt the snapshot's secrets.
func recordFor(cluster *state.Cluster, creds *pki.Credentials, identityDir string) (record state.RecordRestore, err error) {
	keys, err := identity.LoadSealingKeys(identityDir)
	if err != nil {
		return record, err
	}
	if _, err := keys.Open(cluster.SealedCAKey, replica.SealCA); err != nil {
		return record, errOtherSealingKey
	}
	old, errOld := pki.Bundle(cluster.Authorities)
	own, errOwn := pki.Bundle(creds.Authorities())
	if err := errors.Join(errOld, errOwn); err != nil || own[0].ID == old[0].ID || own[0].Created().Before(old[0].Created()) {
		return record, err
	}
	sealed, _ := creds.SavedIssuer() // without it, the snapshot's CA is the only one that can sign
	if key, err := keys.Open(sealed, replica.SealCA); err == nil {
		if _, err := pki.ParseIssuer(creds.Authorities(), key); err == nil {
			record.Authorities, record.SealedCAKey = creds.Authorities(), sealed
		}
	}
	return record, nil
}

// answering returns the mesh addresses of nodes that accept connections.
func answering(ctx context.Context, nodes []api.Node) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var out []string
	for _, n := range nodes {
		wg.Go(func() {
			var d net.Dialer
			conn, err := d.DialContext(ctx, "tcp", n.MeshAddr)
			if err != nil {
				return
			}
			_ = conn.Close()
			mu.Lock()
			defer mu.Unlock()
			out = append(out, n.MeshAddr)
		})
	}
	wg.Wait()
	slices.Sort(out)
	return slices.Compact(out)
}

// savedNodes returns the nodes in the present state of a stopped node; none if it is damaged.
func savedNodes(dataDir string) (nodes []api.Node) {
	readSaved(dataDir, func(m *state.Machine) { nodes = m.Nodes() })
	return nodes
}

// readSaved calls read with the present state of a stopped node, unless that is missing or damaged.
func readSaved(dataDir string, read func(*state.Machine)) {
	dir := filepath.Join(dataDir, "cluster", "state")
	if !exists(dir) {
		return
	}
	if m, err := state.Open(dir); err == nil {
		read(m)
		_ = m.Close() // it was only read
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// Do replaces the state of the node with the snapshot. It builds the new state in a separate
// directory and then moves the present one to Kept, so that an operator can undo the restore.
// After a crash the restore can be repeated.
func (r *Restoring) Do() error {
	if r.unpacked != "" {
		if err := r.moveUnpacked(); err != nil {
			return err
		}
	}
	fresh := r.path("cluster.restored")
	if err := os.RemoveAll(fresh); err != nil {
		return err
	}
	err := consensus.Restore(
		consensus.Config{NodeID: r.Node.ID, Addr: r.Node.MeshAddr, Dir: fresh}, r.Snapshot.State(), r.changes()...,
	)
	if err != nil {
		return errors.Join(err, os.RemoveAll(fresh))
	}
	if r.Kept != "" {
		if err := durable.Rename(r.path("cluster"), r.Kept); err != nil {
			return err
		}
	}
	return durable.Rename(fresh, r.path("cluster"))
}

// changes returns the changes that make this node the only one in the restored state.
// Removing the other nodes also revokes their keys: if one of them starts again with its old
// data, the handshake fails, and it cannot disturb the cluster.
func (r *Restoring) changes() []consensus.Change {
	var out []consensus.Change
	for _, n := range r.Others {
		out = append(out, consensus.Change{Type: state.TypeRemoveNode, Body: state.RemoveNode{ID: n.ID}})
	}
	h := r.Snapshot.Header
	return append(out,
		consensus.Change{Type: state.TypePutNode, Body: state.PutNode{Node: r.Node}},
		consensus.Change{Type: state.TypeRecordRestore, Body: r.record},
		consensus.Change{Type: state.TypeAudit, Body: state.Audit{Records: []api.AuditRecord{{
			Who: "local root", Action: "snapshot restored", Target: r.Node.ID, Node: r.Node.ID,
			Detail: fmt.Sprintf("index %d, written by %s at %s, nodes removed: %d", h.Index, h.NodeID, h.WrittenAt.Format(time.RFC3339), len(r.Others)),
		}}}},
	)
}

// Close closes the snapshot file and unlocks the data directory.
func (r *Restoring) Close() error {
	var errs []error
	if r.file != nil {
		errs = append(errs, r.file.Close())
	}
	if r.unpacked != "" {
		errs = append(errs, os.RemoveAll(r.unpacked))
	}
	if r.lock != nil {
		errs = append(errs, keepOwner(r.dataDir, stateFiles...), r.lock.Unlock())
	}
	return errors.Join(errs...)
}
