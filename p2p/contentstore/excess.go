package contentstore

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"redflag/api"
)

// Excess content is kept in addition to the quota, because the quota had no room when it was downloaded. It displaces no
// other content. It stays until the neighbours have had time to copy it, and only while the disk has room to spare.

const (
	// excessSuffix is the suffix of the empty file that marks excess content. Its time is that of the last reservation.
	excessSuffix = ".excess"
	// excessLife is how long excess content stays after its last use. It covers a weekend between two waves of a rollout.
	excessLife = 3 * 24 * time.Hour
	// unfinishedLife replaces excessLife for a part of a file, whose download may wait for the next billing period.
	unfinishedLife = 32 * 24 * time.Hour
	// unpackFactor is how many times its size must stay free beside new excess content, for the program that copies and
	// unpacks it.
	unpackFactor = 3
)

// ReserveDownload is like Reserve, but keeps content as excess if the quota cannot hold it beside the content of the running
// update. A quota of 0 allows no excess.
func (s *Store) ReserveDownload(sha256 string, size int64) (release func(), err error) {
	s.admitting.Lock()
	defer s.admitting.Unlock()
	if !s.isExcess(sha256) && s.belongsInQuota(sha256, size) {
		return s.Reserve(sha256, size)
	}
	if !s.fitsAsExcess(sha256, size) {
		s.unmarkExcess(sha256)
		return s.Reserve(sha256, size)
	}
	if err := os.WriteFile(s.path(sha256+excessSuffix), nil, 0o600); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	s.mu.Lock()
	s.excess[sha256] = time.Now()
	s.mu.Unlock()
	release = s.hold(sha256, size)
	s.trimExcess(unpackFactor * size)
	return release, nil
}

// Fits reports whether ReserveDownload is likely to find room for content.
func (s *Store) Fits(c api.Content) bool {
	return c.Size <= min(s.cfg.Quota(), s.cfg.Free()) || s.fitsAsExcess(c.SHA256, c.Size)
}

// belongsInQuota reports whether new content should displace other content. It never displaces what is needed now. It spares
// what was used within baseAge, such as the earlier layers of its own image, if the disk has room to unpack all excess content.
func (s *Store) belongsInQuota(sha256 string, size int64) bool {
	excess := s.excessBytes()
	spareRecent := excess+size <= (s.cfg.Free()+excess)/(1+unpackFactor)
	s.mu.Lock()
	present := slices.Concat(slices.Collect(maps.Keys(s.items)), slices.Collect(maps.Keys(s.reserved)))
	s.mu.Unlock()
	slices.Sort(present)
	for _, other := range slices.Compact(present) {
		item, _ := s.Get(other)
		stays := s.isNeeded(other) || spareRecent && time.Since(item.LastUse) <= baseAge
		if stays && other != sha256 && !s.isExcess(other) {
			size += s.bytesOf(other)
		}
	}
	return size <= s.cfg.Quota()
}

// fitsAsExcess reports whether the disk has room for excess content, if the unneeded excess content is evicted.
func (s *Store) fitsAsExcess(sha256 string, size int64) bool {
	room := s.cfg.Free()
	for _, other := range s.excessByUse() {
		if other != sha256 && s.isNeeded(other) {
			room -= s.bytesOf(other)
		} else {
			room += s.bytesOf(other)
		}
	}
	return s.cfg.Quota() > 0 && size <= room/(1+unpackFactor)
}

// trimExcess moves expired excess content into the quota, or evicts it if it is too large for that. It also evicts the least
// recently used, until the disk has as much free space as the excess content takes, and headroom bytes more.
func (s *Store) trimExcess(headroom int64) {
	byUse := s.excessByUse()
	if len(byUse) == 0 {
		return
	}
	excess, free, quota := s.excessBytes(), s.cfg.Free(), s.cfg.Quota()
	for _, sha256 := range byUse {
		size, idle := s.bytesOf(sha256), s.idleTime(sha256)
		switch expired := idle > s.lifeOf(sha256); {
		case s.isNeeded(sha256), size == 0 && idle < trimInterval: // its reservation follows the marker
		case size == 0, expired && size <= quota:
			s.unmarkExcess(sha256)
			excess -= size
		case expired, excess+headroom > free:
			s.evictExcess(sha256)
			excess, free = excess-size, s.cfg.Free()
		}
	}
}

// lifeOf returns how long excess content may stay unused.
func (s *Store) lifeOf(sha256 string) time.Duration {
	if item, ok := s.Get(sha256); ok && s.Ready(item) {
		return excessLife
	}
	return unfinishedLife
}

// idleTime returns how long excess content has been unused.
func (s *Store) idleTime(sha256 string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.lastUseOfExcess(sha256))
}

// evictExcess deletes excess content with its partial files. The marker goes with the next trim.
func (s *Store) evictExcess(sha256 string) {
	if item, ok := s.Get(sha256); ok {
		s.evict([]Item{item}, func() int64 { return item.Size })
	}
	for _, name := range []string{sha256, sha256 + restrictedPart} {
		if !s.isReserved(sha256) {
			_ = os.Remove(s.Partial(name)) // the file may not exist
			s.countPartial(name)
		}
	}
}

func (s *Store) unmarkExcess(sha256 string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, marked := s.excess[sha256]; marked && s.reserved[sha256] == 0 {
		delete(s.excess, sha256)
		_ = os.Remove(s.path(sha256 + excessSuffix)) // a marker that stays expires after the next start
	}
}

func (s *Store) isExcess(sha256 string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, marked := s.excess[sha256]
	return marked
}

// excessByUse returns the SHA-256 of all excess content, the least recently used first.
func (s *Store) excessByUse() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.excess), func(a, b string) int { return s.lastUseOfExcess(a).Compare(s.lastUseOfExcess(b)) })
}

// lastUseOfExcess returns when excess content was last reserved or used. The caller must hold mu.
func (s *Store) lastUseOfExcess(sha256 string) time.Time {
	if item := s.items[sha256]; item != nil && item.LastUse.After(s.excess[sha256]) {
		return item.LastUse
	}
	return s.excess[sha256]
}

// bytesOf returns the part of Used that belongs to content.
func (s *Store) bytesOf(sha256 string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usage(sha256) + s.usage(sha256+restrictedPart)
}

// excessBytes returns the part of Used that belongs to excess content.
func (s *Store) excessBytes() int64 {
	_, excess := s.splitUsage()
	return excess
}

// usedOfQuota returns the part of Used that counts against the quota.
func (s *Store) usedOfQuota() int64 {
	ofQuota, _ := s.splitUsage()
	return ofQuota
}

func (s *Store) splitUsage() (ofQuota, excess int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sha256 := range s.excess {
		excess += s.usage(sha256) + s.usage(sha256+restrictedPart)
	}
	return s.used - excess, excess
}
