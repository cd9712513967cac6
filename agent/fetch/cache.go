package fetch

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/swarm"
	"redflag/api"
	"redflag/p2p"
	"redflag/p2p/contentstore"
)

// cache stores packages, lists, parts of images and deltas by their SHA-256, within a quota. It is safe for concurrent use, and
// has no lock of its own: store, fetches and pins each have theirs.
type cache struct {
	dataDir  string
	settings func() api.Settings
	free     func() int64                // see Config.Free
	stored   func(infoHash string) int64 // the bytes that a swarm has written

	store   *contentstore.Store
	fetches *contentstore.Fetches // runs one download of each file
	pins    *pins
	isBase  atomic.Pointer[func(sha256 string) bool] // see Fetcher.KeepBases
	public  sync.Map                                 // the SHA-256 of each part of an image that a registry has sent without credentials
}

// openCache opens the cache in the agent's data directory. The caller must close its fetches.
func openCache(cfg Config, log hclog.Logger) (_ *cache, err error) {
	ca := &cache{dataDir: cfg.DataDir, settings: cfg.Limits.Settings, free: cfg.Free, stored: cfg.Swarm.Stored, pins: loadPins(cfg.Journal)}
	ca.store, err = contentstore.Open(contentstore.Config{
		Dir: filepath.Join(cfg.DataDir, "mirror"), Swarm: storeSwarm{cfg.Swarm}, Quota: ca.capacity, Pinned: ca.pins.has,
		Free: cfg.Free, Logger: log,
		IsBase: func(sha256 string) bool { is := ca.isBase.Load(); return is != nil && (*is)(sha256) },
	})
	if err != nil {
		return nil, err
	}
	ca.fetches = contentstore.NewFetches(contentstore.FetchesConfig{Store: ca.store, Logger: log})
	return ca, nil
}

// quota returns how many bytes the cache of packages and images may use on the disk.
func (ca *cache) quota() int64 { return ca.settings().Bytes(api.SettingAgentMirror) }

// capacity returns how many bytes the cache may use: pinned files do not count against the quota.
func (ca *cache) capacity() int64 { return ca.quota() + ca.pins.size() }

// has reports whether the cache has a file.
func (ca *cache) has(c api.Content) bool {
	_, ok := ca.fetches.State(c)
	return ok
}

// bytesInPart returns how many bytes of a file have arrived with HTTP.
func (ca *cache) bytesInPart(c api.Content) int64 {
	part, err := os.Stat(ca.store.PartOf(c))
	if err != nil {
		return 0
	}
	return part.Size()
}

// bytesInSwarm returns how many bytes of a file the swarm has already written to the disk.
func (ca *cache) bytesInSwarm(c api.Content) int64 {
	item, _ := ca.store.Get(c.SHA256)
	return ca.stored(item.InfoHash)
}

// reserve makes room in the cache for the file c, beyond the quota if necessary. If the cache has room for both c and its delta
// base b, reserve also protects b from eviction. The caller must call release.
func (ca *cache) reserve(c api.Content, b *base) (release func(), err error) {
	if b != nil && b.installed == nil && b.file.SHA256 != "" {
		if letGo, err := ca.store.Reserve(b.file.SHA256, 1); err == nil {
			if release, err := ca.store.ReserveDownload(c.SHA256, c.Size); err == nil {
				return func() { release(); letGo() }, nil
			}
			letGo()
		}
	}
	return ca.store.ReserveDownload(c.SHA256, c.Size)
}

// add stores content from a source outside the mesh. It returns an error if the bytes do not
// match c.
func (ca *cache) add(ctx context.Context, c api.Content, from io.Reader) error {
	release, err := ca.store.ReserveDownload(c.SHA256, c.Size)
	if err != nil {
		return err
	}
	defer release()
	return ca.addWritten(ctx, c, func(w io.Writer) error { _, err := io.Copy(w, io.LimitReader(from, c.Size+1)); return err })
}

// verifyAndAdd returns a function that reads a file, verifies that it is c, and adds it to the cache. The bytes count as
// progress.
func (ca *cache) verifyAndAdd(ctx context.Context, c api.Content, p *contentstore.Progress) func(io.Reader) error {
	return func(r io.Reader) error {
		return ca.addWritten(ctx, c, func(w io.Writer) error { _, err := io.Copy(progressWriter{w, p}, r); return err })
	}
}

// addWritten adds the bytes that fill writes to the cache, if they have the size and hash of c. The caller has reserved the
// room.
func (ca *cache) addWritten(ctx context.Context, c api.Content, fill func(io.Writer) error) error {
	file, err := ca.store.CreatePartial(c.SHA256)
	if err != nil {
		return fmt.Errorf("create content: %w", err)
	}
	sum := sha256.New()
	err = fill(io.MultiWriter(file, sum))
	n, seeking := file.Seek(0, io.SeekCurrent)
	err = errors.Join(err, seeking)
	if err == nil && (n != c.Size || hex.EncodeToString(sum.Sum(nil)) != c.SHA256) {
		err = fmt.Errorf("%w: %s", contentstore.ErrCorrupt, c.SHA256)
	}
	err = errors.Join(err, ctx.Err(), file.Sync(), file.Close())
	if err == nil && !ca.has(c) {
		return ca.store.AddFile(file.Name(), contentstore.ItemOf(c))
	}
	return errors.Join(err, os.Remove(file.Name()))
}

// progressWriter is a writer that reports each byte as the progress of a download.
type progressWriter struct {
	w io.Writer
	p *contentstore.Progress
}

// Write implements io.Writer.
func (c progressWriter) Write(b []byte) (int, error) {
	c.p.Add(int64(len(b)))
	return c.w.Write(b)
}

// storeSwarm adapts the agent's swarm to the interface that the cache needs.
type storeSwarm struct{ *swarm.Swarm }

// Fetch implements contentstore.Swarm.
func (s storeSwarm) Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	return s.FetchShared(ctx, spec, progress)
}

// Open implements contentstore.Swarm.
func (s storeSwarm) Open(infoHash string) (io.ReadSeekCloser, error) { return s.Swarm.Open(infoHash) }
