package apt

import (
	"os"
	"path/filepath"
)

// removeStoredCache frees the disk space of the cache that agents up to 1.0.0 kept beside the lists.
func (m *Manager) removeStoredCache() { _ = os.Remove(filepath.Join(m.ListsDir, fileCache)) }
