package trusttest

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/internal/tufsign"
	"redflag/trust/online"
	"redflag/trust/signing"
)

// Repository is both the operator with the keys and the server of the metadata.
// Fetch can be called from any goroutine, all other methods only from that of the
// test.
type Repository struct {
	tb      testing.TB
	now     time.Time
	dir     string // with the operator's keys
	keys    *signing.Repository
	online  crypto.Signer
	current online.Current

	mu    sync.Mutex
	files map[string][]byte
	past  map[int64][]byte // timestamps by version
}

// NewRepository returns a repository without targets. Its timestamp and snapshot
// have version 1.
func NewRepository(tb testing.TB) *Repository {
	tb.Helper()
	private, public, err := online.NewKey()
	require.NoError(tb, err)
	signer, err := online.ParseKey(private)
	require.NoError(tb, err)
	r := &Repository{
		tb: tb, now: time.Now(), dir: tb.TempDir(), online: signer,
		files: map[string][]byte{}, past: map[int64][]byte{},
	}
	r.keys, err = signing.Init(r.dir, signing.Plan{Online: public}, signing.Options{}, r.now)
	require.NoError(tb, err)
	r.Put("1.root.json", r.keys.Root())
	r.serve(r.keys.Targets())
	return r
}

// Clone returns a copy of the repository with copies of its keys.
func (r *Repository) Clone(tb testing.TB) *Repository {
	tb.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &Repository{
		tb: tb, now: r.now, dir: filepath.Join(tb.TempDir(), "keys"), online: r.online, current: r.current,
		files: maps.Clone(r.files), past: maps.Clone(r.past),
	}
	require.NoError(tb, os.CopyFS(c.dir, os.DirFS(r.dir)))
	var err error
	c.keys, err = signing.Open(c.dir, signing.Options{})
	require.NoError(tb, err)
	return c
}

// Target returns an unsigned target for payload.
func Target(name, version, fileName string, payload []byte, infoHash string, pieceLength int64) trust.Target {
	sum := sha256.Sum256(payload)
	return trust.Target{
		Path:   api.TargetPath(name, version),
		Length: int64(len(payload)),
		SHA256: hex.EncodeToString(sum[:]),
		Custom: api.TargetCustom{
			Name: name, Version: version, FileName: fileName,
			InfoHash: infoHash, PieceLength: pieceLength,
		},
	}
}

// Publish signs a target for payload and serves it, with new versions of targets,
// snapshot and timestamp. It starts from the operator's targets, so it also removes
// a forgery.
func (r *Repository) Publish(name, version, fileName string, payload []byte, infoHash string, pieceLength int64) trust.Target {
	r.tb.Helper()
	target := Target(name, version, fileName, payload, infoHash, pieceLength)
	targets, err := r.keys.AddTarget(nil, target, r.now)
	require.NoError(r.tb, err)
	require.NoError(r.tb, r.keys.Commit(targets))
	r.serve(targets)
	return target
}

// Withdraw signs and serves the withdrawal of a version.
func (r *Repository) Withdraw(path string) {
	r.tb.Helper()
	targets, err := r.keys.Amend(trust.RoleTargets, nil, signing.Amendment{Withdraw: []string{path}}, r.now)
	require.NoError(r.tb, err)
	require.NoError(r.tb, r.keys.Commit(targets))
	r.serve(targets)
}

// ServeLimited serves targets that a thief has signed with the key of the role "timer", which may sign patch sets only,
// at any path. It returns the role's file.
func (r *Repository) ServeLimited(targets ...trust.Target) []byte {
	r.tb.Helper()
	key := newKey(r.tb)
	change := signing.DelegationChange{Role: "timer", Paths: []string{"*/*"}, PatchSetsOnly: new(true), Grant: []crypto.PublicKey{key.Public()}}
	staged, err := r.keys.ChangeDelegation(signing.Staged{}, change, r.now)
	require.NoError(r.tb, err)
	require.NoError(r.tb, r.keys.Commit(staged.Targets))
	m := metadata.Targets(r.now.Add(time.Hour))
	m.Signed.Version = versionOf(r.tb, staged.Targets)
	for _, t := range targets {
		m.Signed.Targets[t.Path] = fileOf(r.tb, t)
	}
	file, err := tufsign.Sign(m, key)
	require.NoError(r.tb, err)
	r.ServeRole("timer", file)
	return file
}

// serve serves targets with a new snapshot and timestamp.
func (r *Repository) serve(targets []byte) {
	r.tb.Helper()
	r.current.Targets = targets
	snapshot, timestamp, err := online.Sign(r.online, r.current, r.now)
	require.NoError(r.tb, err)
	r.current.Snapshot = snapshot.Bytes
	r.current.Versions = map[string]int64{"targets": versionOf(r.tb, targets), "snapshot": snapshot.Version, "timestamp": timestamp.Version}
	r.Put(fmt.Sprintf("%d.targets.json", versionOf(r.tb, targets)), targets)
	r.Put(fmt.Sprintf("%d.snapshot.json", snapshot.Version), snapshot.Bytes)
	r.Put("timestamp.json", timestamp.Bytes)
	r.past[timestamp.Version] = timestamp.Bytes
}

// Fetch implements trust.FetchFunc.
func (r *Repository) Fetch(_ context.Context, name string, _ int64) ([]byte, error) {
	data := r.File(name)
	if data == nil {
		return nil, fmt.Errorf("fetch %s: %w", name, fs.ErrNotExist)
	}
	return data, nil
}

// Root returns the first root metadata, for pinning.
func (r *Repository) Root() []byte { return r.File("1.root.json") }

// Targets returns the current targets metadata.
func (r *Repository) Targets() []byte { return r.current.Targets }

// Keys returns the operator's repository.
func (r *Repository) Keys() *signing.Repository { return r.keys }

// File returns the file that is served under name, or nil.
func (r *Repository) File(name string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.files[name]
}

// Put serves data under name.
func (r *Repository) Put(name string, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files[name] = data
}

// Advance moves the clock with which the repository signs. A negative duration
// creates expired metadata.
func (r *Repository) Advance(d time.Duration) { r.now = r.now.Add(d) }

// OnlineKey returns the public online key (PKIX, DER).
func (r *Repository) OnlineKey() []byte {
	r.tb.Helper()
	public, err := x509.MarshalPKIXPublicKey(r.online.Public())
	require.NoError(r.tb, err)
	return public
}

// RootNaming returns a next root that names a CA. The repository does not serve it.
func (r *Repository) RootNaming(ca trust.NamedCA) []byte {
	r.tb.Helper()
	root, err := r.keys.ChangeRoot(signing.RootChange{CA: &ca}, r.now)
	require.NoError(r.tb, err)
	return root
}
