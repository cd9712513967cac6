package contentstore

import (
	"os"
	"time"
)

// modifiedSuffix names an empty file whose mtime is the Last-Modified time that the origin sent. The
// mtime of the content file itself records its last use.
const modifiedSuffix = ".modified"

// SetModified records when the origin last changed a file, unless at is zero. Failures are
// ignored: a package manager then gives the file the time of its download.
func (s *Store) SetModified(sha256 string, at time.Time) {
	if path := s.path(sha256 + modifiedSuffix); !at.IsZero() && os.WriteFile(path, nil, 0o600) == nil {
		_ = os.Chtimes(path, at, at)
	}
}

// Modified returns the Last-Modified time that SetModified has recorded for the content, or the zero time.
func (s *Store) Modified(sha256 string) time.Time {
	info, err := os.Stat(s.path(sha256 + modifiedSuffix))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime().UTC()
}
