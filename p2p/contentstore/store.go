package contentstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
	"redflag/p2p"
)

// Errors of a Store.
var (
	// ErrNotFound means that the store does not have the content.
	ErrNotFound = errors.New("content is not in the mirror")
	// ErrCorrupt means that bytes do not have the SHA-256 that names them.
	ErrCorrupt = errors.New("content does not have its SHA-256")
	// ErrNoRoom means that content does not fit into the quota or on the disk.
	ErrNoRoom error = durable.DiskError("no room for content in the mirror")
)

// Swarm shares the large contents with peers.
type Swarm interface {
	// Has reports whether a payload is complete.
	Has(infoHash string) bool
	// Fetch gets a payload from peers. See p2p.Swarm.
	Fetch(ctx context.Context, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error)
	// Open opens a complete payload. The caller closes it.
	Open(infoHash string) (io.ReadSeekCloser, error)
	// Remove deletes a payload. It is no error if there is none.
	Remove(infoHash string) error
}

// Config configures a Store. Every field is required, except Spare, Pinned, IsBase, PinBases and Changes.
type Config struct {
	// Dir is the directory of the store, on the file system of the swarm's payloads.
	Dir   string
	Swarm Swarm
	// Quota returns the number of bytes that the store may use. It is called repeatedly,
	// because settings change.
	Quota func() int64
	// Free returns the number of bytes that the store may still write to the disk.
	Free func() int64
	// Spare returns how many bytes of the disk the store should keep free for other uses; nil means none. To free
	// them, the store evicts only content that was not used for a day and is not the base of a delta.
	Spare func() int64
	// Pinned reports whether content is needed and must not be evicted; nil for none.
	Pinned func(sha256 string) bool
	// IsBase reports whether content is the base of a future delta. It is evicted after all other content that
	// was not used for a day; nil for none.
	IsBase func(sha256 string) bool
	// PinBases keeps the bases of future deltas, up to half of the quota, unless there is no other way to make room.
	PinBases bool
	// Changes is notified when an item, a reservation or a partial file changes.
	Changes *backoff.Signal
	Logger  hclog.Logger
}

// Store keeps contents within a quota and evicts the least recently used first. It is safe
// for concurrent use.
type Store struct {
	cfg Config
	log hclog.Logger

	admitting sync.Mutex // held by ReserveDownload, before mu

	mu     sync.Mutex
	items  map[string]*Item // by SHA-256
	byInfo map[string]*Item // large contents by info hash
	// reserved holds the sizes of the contents that are being fetched, by SHA-256. Large content is also in items
	// while it is fetched.
	reserved map[string]int64
	// partial holds the sizes of partial files that no fetch is using, by SHA-256.
	partial map[string]int64
	// excess holds the time of the last reservation of each content that does not count against the quota, by SHA-256.
	excess  map[string]time.Time
	used    int64 // bytes of all items, of reservations that have no item, and of partial files
	evicted int64 // number of files evicted since the start
}

// Item describes content in a Store.
type Item struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size"`
	// Name is the last element of the URL, for people. It may be empty.
	Name string `json:"name,omitempty"`
	// InfoHash and PieceLength describe the torrent of large content.
	InfoHash    string `json:"info_hash,omitempty"`
	PieceLength int64  `json:"piece_length,omitempty"`
	// Restricted is true if the content's origin decides who may have it.
	Restricted bool      `json:"restricted,omitempty"`
	LastUse    time.Time `json:"-"`

	verified time.Time // when its SHA-256 was last verified
}

// ItemOf returns the item for content, without a torrent.
func ItemOf(c api.Content) Item {
	item := Item{SHA256: c.SHA256, Size: c.Size, Restricted: c.Restricted()}
	if len(c.Origins) > 0 {
		if u, err := url.Parse(c.Origins[0]); err == nil {
			item.Name = text.Head(path.Base(u.Path), maxName)
		}
	}
	return item
}

const (
	maxName       = 128 // bytes
	recordSuffix  = ".json"
	partialSuffix = ".partial"
	// restrictedSuffix marks small content that is restricted.
	restrictedSuffix = ".restricted"
	maxRecord        = 4 << 10 // bytes
	// keepPartial is how long a partial file is kept if no download can resume it.
	keepPartial = 24 * time.Hour
	// useInterval is how precisely the time of the last use is stored.
	useInterval = time.Minute
)

// Open opens the store in cfg.Dir, which it creates if necessary.
func Open(cfg Config) (*Store, error) {
	if cfg.Changes == nil {
		cfg.Changes = new(backoff.Signal)
	}
	s := &Store{
		cfg: cfg, log: cfg.Logger, items: map[string]*Item{}, byInfo: map[string]*Item{},
		reserved: map[string]int64{}, partial: map[string]int64{}, excess: map[string]time.Time{},
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create package cache: %w", err)
	}
	files, err := os.ReadDir(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("open package cache: %w", err)
	}
	for _, f := range files {
		if item, ok := s.load(f); ok {
			s.put(item)
		}
	}
	s.countPartial()
	return s, nil
}

// load reads one file of the store. Files that it does not know are ignored.
func (s *Store) load(f fs.DirEntry) (*Item, bool) {
	info, err := f.Info()
	if err != nil || !info.Mode().IsRegular() {
		return nil, false
	}
	if sum, restricted := strings.CutSuffix(f.Name(), restrictedSuffix); api.ValidSHA256(sum) {
		return &Item{SHA256: sum, Size: info.Size(), LastUse: info.ModTime(), Restricted: restricted}, true
	}
	if sum, marks := strings.CutSuffix(f.Name(), excessSuffix); marks && api.ValidSHA256(sum) {
		s.excess[sum] = info.ModTime()
	}
	sum, ok := strings.CutSuffix(f.Name(), recordSuffix)
	if !ok || !api.ValidSHA256(sum) {
		return nil, false
	}
	item := &Item{LastUse: info.ModTime()}
	err = durable.ReadJSON(s.path(f.Name()), maxRecord, item)
	valid := item.SHA256 == sum && item.Size > 0 && item.InfoHash != ""
	if err != nil || !valid {
		s.log.Warn("unreadable record removed from the package cache", "file", f.Name(), telemetry.KeyError, err)
		_ = os.Remove(s.path(f.Name()))
		return nil, false
	}
	return item, true
}

func (s *Store) path(name string) string { return filepath.Join(s.cfg.Dir, name) }

// put adds an item to the maps. The caller must hold mu, unless the store is still being opened.
func (s *Store) put(item *Item) {
	s.updateUsage(item.SHA256, func() { s.items[item.SHA256] = item })
	if item.InfoHash != "" {
		s.byInfo[item.InfoHash] = item
	}
}

// filePath returns the file that represents an item: the content itself, or its record.
func (s *Store) filePath(item *Item) string {
	switch {
	case item.InfoHash != "":
		return s.path(item.SHA256 + recordSuffix)
	case item.Restricted:
		return s.path(item.SHA256 + restrictedSuffix)
	}
	return s.path(item.SHA256)
}

// Partial returns the path of a file for content that is being fetched. AddFile moves it
// into the store. The caller may continue with it after a crash. It stays until other
// content needs its room.
func (s *Store) Partial(sha256 string) string { return s.path(sha256 + partialSuffix) }

// Get returns the item with a SHA-256.
func (s *Store) Get(sha256 string) (Item, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if item := s.items[sha256]; item != nil {
		return *item, true
	}
	return Item{}, false
}

// Ready reports whether all of an item is on the disk.
func (s *Store) Ready(item Item) bool { return item.InfoHash == "" || s.cfg.Swarm.Has(item.InfoHash) }

// Shared returns the item whose payload in the swarm has this info hash.
func (s *Store) Shared(infoHash string) (Item, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if item := s.byInfo[infoHash]; item != nil {
		return *item, true
	}
	return Item{}, false
}

// Items returns all contents, in no order.
func (s *Store) Items() []Item {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]Item, 0, len(s.items))
	for _, item := range s.items {
		all = append(all, *item)
	}
	return all
}

// Used returns the size of all contents in bytes, and how many were evicted since the
// start.
func (s *Store) Used() (bytes, evicted int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.used, s.evicted
}

// Use records that content was used now.
func (s *Store) Use(sha256 string) {
	now := time.Now()
	s.mu.Lock()
	item := s.items[sha256]
	if item == nil || now.Sub(item.LastUse) < useInterval {
		s.mu.Unlock()
		return
	}
	item.LastUse = now
	file := s.filePath(item)
	s.mu.Unlock()
	if !durable.IsLinked(file) {
		_ = os.Chtimes(file, now, now) // only the order of eviction depends on it
	}
}

// AddFile moves a file with verified content into the store. The path is one of Partial.
func (s *Store) AddFile(path string, item Item) error {
	if paused, _ := s.Get(item.SHA256); paused.InfoHash != "" { // the record of an unfinished BitTorrent download would hide the file after a restart
		if err := s.Remove(item.SHA256); err != nil {
			return err
		}
	}
	if err := durable.Rename(path, s.filePath(&item)); err != nil {
		return fmt.Errorf("add content to package cache: %w", err)
	}
	item.LastUse = time.Now()
	s.add(&item)
	return nil
}

// AddShared records large content that is stored as a BitTorrent payload. Call it before the download begins, so
// that a crash leaves no payload on disk without a record.
func (s *Store) AddShared(item Item) error {
	if err := durable.WriteJSON(s.path(item.SHA256+recordSuffix), item); err != nil {
		return fmt.Errorf("add content to package cache: %w", err)
	}
	item.LastUse = time.Now()
	s.add(&item)
	return nil
}

func (s *Store) add(item *Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.items[item.SHA256]; old != nil {
		s.forget(old)
	}
	s.put(item)
}

func (s *Store) forget(item *Item) {
	s.updateUsage(item.SHA256, func() { delete(s.items, item.SHA256) })
	delete(s.byInfo, item.InfoHash)
}

// Remove deletes content.
func (s *Store) Remove(sha256 string) error {
	s.mu.Lock()
	item := s.items[sha256]
	if item != nil {
		s.forget(item)
	}
	s.mu.Unlock()
	if item == nil {
		return nil
	}
	_ = os.Remove(s.path(sha256 + modifiedSuffix)) // the file may not exist
	_ = os.Remove(s.path(sha256 + commonSuffix))
	if item.InfoHash != "" { // delete the record last, so that a crash leaves no orphaned payload
		if err := s.cfg.Swarm.Remove(item.InfoHash); err != nil {
			return fmt.Errorf("remove content from swarm: %w", err)
		}
	}
	if err := os.Remove(s.filePath(item)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove content from package cache: %w", err)
	}
	return nil
}

// CreatePartial creates a file for content that the caller has reserved. Unlike the file that Partial
// names, it is not shared with other fetches and is not resumed after a crash.
func (s *Store) CreatePartial(sha256 string) (*os.File, error) {
	return os.CreateTemp(s.cfg.Dir, sha256+".*"+partialSuffix)
}
