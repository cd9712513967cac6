package contentstore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// Reserve makes room for content of a size, within the quota and on the disk. The content is
// not evicted before the caller calls release, which it must do once the content is complete, or
// is given up. Reserve returns ErrNoRoom if the rest of the store cannot be evicted or the
// content is larger than the quota.
func (s *Store) Reserve(sha256 string, size int64) (release func(), err error) {
	release = s.hold(sha256, size)
	if err := s.makeRoom(size); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// hold counts content as stored, and protects it from eviction until the caller calls release.
func (s *Store) hold(sha256 string, size int64) (release func()) {
	reserve := func(size int64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.updateUsage(sha256, func() {
			s.reserved[sha256] += size
			if s.reserved[sha256] == 0 {
				delete(s.reserved, sha256)
			}
		})
	}
	reserve(size)
	s.countPartial(sha256 + restrictedPart) // the partial file now counts as a part of the reservation
	return sync.OnceFunc(func() {
		reserve(-size)
		s.countPartial(sha256, sha256+restrictedPart)
	})
}

// trimInterval is the time between two calls of trim.
const trimInterval = 10 * time.Second

// Run evicts content at intervals until ctx ends, because the quota and the free disk space can shrink at any time.
// It sleeps while the store is empty.
func (s *Store) Run(ctx context.Context) {
	for round := range backoff.Rounds(ctx, trimInterval, s.cfg.Changes) {
		s.trim()
		if used, _ := s.Used(); used > 0 {
			round.Again()
		}
	}
}

// trim evicts content if the store exceeds its quota, or if the disk has less free space than Config.Spare. It also
// removes abandoned partial files.
func (s *Store) trim() {
	s.removePartial()
	s.countPartial()
	if err := s.makeRoom(0); err != nil {
		s.log.Debug("nothing more to evict", telemetry.KeyError, err)
	}
	if s.cfg.Spare == nil {
		return
	}
	missing := func() int64 { return s.cfg.Spare() - s.cfg.Free() }
	if missing() > 0 {
		idle, _, _ := s.evictable(s.cfg.Quota())
		s.evict(idle, missing)
	}
}

// GiveWay evicts unneeded content until size bytes are free on the disk. It evicts nothing if even all unneeded
// content would not free that much.
func (s *Store) GiveWay(size int64) {
	missing := func() int64 { return size - s.cfg.Free() }
	all := slices.Concat(s.evictable(s.cfg.Quota()))
	if sizeOf(all)+s.partialBytes() >= missing() {
		s.dropPartial(missing)
		s.evict(all, missing)
	}
}

func (s *Store) partialBytes() (sum int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, size := range s.partial {
		sum += size
	}
	return sum
}

// Evictable returns how many bytes GiveWay can free.
func (s *Store) Evictable() int64 { return sizeOf(slices.Concat(s.evictable(s.cfg.Quota()))) }

// removePartial removes partial files that were not written to for keepPartial, unless a fetch can continue them.
func (s *Store) removePartial() {
	files, _ := os.ReadDir(s.cfg.Dir) // errors are ignored, because this runs again later
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), partialSuffix) {
			continue
		}
		content, _, _ := strings.Cut(f.Name(), ".")
		info, err := f.Info()
		if err != nil || (info.Size() > 0 && s.isResumable(strings.TrimSuffix(f.Name(), partialSuffix))) {
			continue
		}
		s.mu.Lock()
		if time.Since(info.ModTime()) > keepPartial && s.reserved[content] == 0 {
			_ = os.Remove(s.path(f.Name()))
		}
		s.mu.Unlock()
	}
}

// isResumable reports whether a partial file with this name belongs to content that is not complete yet, so that a
// fetch can continue it.
func (s *Store) isResumable(name string) bool {
	name = strings.TrimSuffix(name, restrictedPart)
	item, known := s.Get(name)
	complete := known && s.Ready(item)
	return api.ValidSHA256(name) && !complete
}

// isNeeded reports whether a fetch is using content, or a command waits for it.
func (s *Store) isNeeded(sha256 string) bool {
	return s.isReserved(sha256) || (s.cfg.Pinned != nil && s.cfg.Pinned(sha256))
}

// countPartial records the sizes of the named partial files, which count against the quota. Without
// names, it records the sizes of all partial files.
func (s *Store) countPartial(names ...string) {
	if len(names) == 0 {
		files, _ := os.ReadDir(s.cfg.Dir) // errors are ignored, because this runs again later
		for _, f := range files {
			if name, ok := strings.CutSuffix(f.Name(), partialSuffix); ok {
				names = append(names, name)
			}
		}
		s.mu.Lock()
		names = slices.AppendSeq(names, maps.Keys(s.partial)) // includes files that no longer exist
		s.mu.Unlock()
	}
	for _, name := range names {
		size := int64(0)
		content, _, created := strings.Cut(name, ".") // a file from CreatePartial counts through its reservation
		if info, err := os.Stat(s.Partial(name)); err == nil && (!created || !s.isReserved(content)) {
			size = info.Size()
		}
		s.mu.Lock()
		s.updateUsage(name, func() {
			s.partial[name] = size
			if size == 0 {
				delete(s.partial, name)
			}
		})
		s.mu.Unlock()
	}
}

// dropPartial deletes unneeded partial files, largest first, until missing returns zero or less. They are deleted
// before complete files, which are worth more.
func (s *Store) dropPartial(missing func() int64) {
	s.mu.Lock()
	sizes := maps.Clone(s.partial)
	s.mu.Unlock()
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Compare(sizes[b], sizes[a]) })
	for _, name := range names {
		if missing() <= 0 {
			return
		}
		if content := strings.TrimSuffix(name, restrictedPart); !s.isNeeded(content) && !s.isExcess(content) {
			_ = os.Remove(s.Partial(name))
			s.countPartial(name)
		}
	}
}

// updateUsage runs f, which changes the item or the reservation of content, and then adjusts s.used by the
// difference. The caller must hold mu, unless the store is still being opened.
func (s *Store) updateUsage(sha256 string, f func()) {
	before := s.usage(sha256)
	f()
	s.used += s.usage(sha256) - before
	s.cfg.Changes.Notify()
}

// usage returns the bytes of the item, the reservation or the partial file with a name. The caller must hold mu.
func (s *Store) usage(name string) int64 {
	if item := s.items[name]; item != nil {
		return item.Size // an item counts in full, even while it is being fetched
	}
	return max(s.reserved[name], s.partial[name])
}

func (s *Store) isReserved(sha256 string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reserved[sha256] > 0
}

// makeRoom evicts the least recently used contents until the store is within its quota and
// size more bytes fit on the disk.
func (s *Store) makeRoom(size int64) error {
	quota := s.cfg.Quota()
	if size > quota {
		return fmt.Errorf("%w: %s, and the quota is %s", ErrNoRoom, api.Bytes(size), api.Bytes(quota))
	}
	s.trimExcess(size)
	missing := func() int64 { return max(s.usedOfQuota()-quota, size-s.cfg.Free()) }
	s.dropPartial(missing)
	if missing() <= 0 {
		return nil
	}
	idle, recent, bases := s.evictable(quota)
	items := slices.Concat(idle, recent)
	if all := slices.Concat(items, bases); size == 0 || sizeOf(all) >= missing() { // evict the bases of future deltas only if that frees enough space
		items = all
	}
	s.evict(items, missing)
	if missing() > 0 {
		return fmt.Errorf("%w: %s more are needed", ErrNoRoom, api.Bytes(missing()))
	}
	return nil
}

// evict removes items in the given order, until missing returns zero or less.
func (s *Store) evict(items []Item, missing func() int64) {
	for _, item := range items {
		if missing() <= 0 {
			return
		}
		if s.isReserved(item.SHA256) { // a fetch has reserved it since the list was made
			continue
		}
		if err := s.Remove(item.SHA256); err != nil {
			s.log.Warn("content not evicted", "sha256", item.SHA256, telemetry.KeyError, err)
			continue
		}
		s.mu.Lock()
		s.evicted++
		s.mu.Unlock()
		s.log.Info(telemetry.MessageContentEvicted, "sha256", item.SHA256, "bytes", item.Size, "last_use", item.LastUse)
	}
}

const (
	// baseAge is how long after its last use other content is worth as much as the base of a future delta, because a
	// running update may still need it.
	baseAge = 24 * time.Hour
	// Pinned bases of future deltas may use at most 1/baseShare of the quota. The rest is for the update itself.
	baseShare = 2
)

// evictable returns the items that are not needed now, in three lists in the order of eviction: items that were not
// used for baseAge, the other items, and the pinned bases of future deltas. It leaves excess content to trimExcess.
func (s *Store) evictable(quota int64) (idle, recent, bases []Item) {
	used := s.usedOfQuota()
	items := s.Items()
	room := (used + min(quota-used, s.cfg.Free())) / baseShare                          // the disk may be smaller than the quota
	slices.SortFunc(items, func(a, b Item) int { return b.LastUse.Compare(a.LastUse) }) // the newest bases are pinned
	for _, item := range items {
		switch isBase := s.cfg.IsBase != nil && s.cfg.IsBase(item.SHA256); {
		case s.isNeeded(item.SHA256), s.isExcess(item.SHA256):
		case isBase && s.cfg.PinBases && item.Size <= room:
			bases = append(bases, item)
			room = room - item.Size
		case !isBase && time.Since(item.LastUse) > baseAge:
			idle = append(idle, item)
		default:
			recent = append(recent, item)
		}
	}
	slices.Reverse(idle)
	slices.Reverse(recent)
	slices.Reverse(bases)
	return idle, recent, bases
}

func sizeOf(items []Item) (size int64) {
	for _, item := range items {
		size += item.Size
	}
	return size
}
