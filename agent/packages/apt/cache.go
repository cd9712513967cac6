package apt

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"redflag/internal/base/durable"
)

// apt writes its whole cache again when any list has changed: 36 MB for Debian, which would wear out an SD card. So the cache
// of the agent's own lists exists only in memory, while a scan or a refresh runs. Without it each call of apt reads all lists.

const (
	// dirMemory is a file system in memory. /run is often too small.
	dirMemory   = "dev/shm"
	cachePrefix = "redflag-apt-"
	// cacheRoom is the free memory that a cache needs, in bytes. apt builds it in its own memory first.
	cacheRoom = 160 << 20
	// staleCache is the age from which a cache without a lock must be that of an agent that was killed.
	staleCache = 10 * time.Second
)

// memoryCache is the directory of a cache that concurrent users share.
type memoryCache struct {
	mu    sync.Mutex
	users int
	dir   *os.File // locked; nil for none
}

// file returns the path of the cache, or "", with which apt writes none.
func (c *memoryCache) file() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dir == nil {
		return ""
	}
	return filepath.Join(c.dir.Name(), fileCache)
}

// HoldCache lets the calls of apt share a cache of the agent's own lists until release is called.
func (m *Manager) HoldCache() (release func()) {
	c := m.memory
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users++
	if c.users == 1 {
		m.removeStoredCache()
		c.dir = m.makeCacheDir()
	}
	return c.release
}

func (c *memoryCache) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users--
	if c.users == 0 && c.dir != nil {
		removeLocked(c.dir)
		c.dir = nil
	}
}

// makeCacheDir returns a new, locked directory in memory, or nil if the machine cannot spare one.
func (m *Manager) makeCacheDir() *os.File {
	path, err := os.MkdirTemp(m.Path(dirMemory), cachePrefix)
	if err != nil {
		return nil
	}
	dir, err := lockOwnDir(path)
	if err != nil {
		_ = os.Remove(path)
		return nil
	}
	removeStale(path)
	room, _, err := durable.DiskSpace(path)
	if free, known := m.FreeMemory(); known {
		room = min(room, free)
	}
	if err != nil || room < cacheRoom {
		removeLocked(dir)
		return nil
	}
	return dir
}

// removeStale removes the caches that killed agents have left beside a new one.
func removeStale(path string) {
	own, err := os.Stat(path)
	if err != nil {
		return
	}
	others, _ := filepath.Glob(filepath.Join(filepath.Dir(path), cachePrefix+"*")) // a malformed pattern matches nothing
	for _, other := range others {
		info, err := os.Lstat(other)
		if err != nil || own.ModTime().Sub(info.ModTime()).Abs() < staleCache {
			continue
		}
		dir, err := lockOwnDir(other)
		if err == nil {
			removeLocked(dir)
		}
	}
}

func removeLocked(dir *os.File) {
	_ = os.RemoveAll(dir.Name()) // removeStale tries again
	_ = dir.Close()
}
