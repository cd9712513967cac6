package fetch

import (
	"errors"
	"io"
	"os"

	"redflag/api"
	"redflag/internal/base/durable"
)

// hasRebuilt reports whether this machine has a payload that it has rebuilt or copied, and that is therefore in no swarm. It
// does not read the file, so it notices an edit only after openRebuilt has.
func (s *payloadStore) hasRebuilt(sha256 string) bool {
	info, err := os.Stat(s.findRebuilt(sha256))
	return err == nil && s.edited.known(sha256, info) == nil
}

// openRebuilt opens a payload that this machine has rebuilt from a delta or copied. The caller closes it. The file is verified
// first, because it may be the installed one, and neighbours must not see what an application has written there.
func (s *payloadStore) openRebuilt(sha256 string) (io.ReadCloser, error) {
	file, err := os.Open(s.findRebuilt(sha256))
	if err != nil {
		return nil, err
	}
	watched := durable.Watch(file)
	if err := s.edited.verify(file, sha256); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return watched, nil
}

// findRebuilt returns the path of a payload that this machine has rebuilt from a delta, or "".
func (s *payloadStore) findRebuilt(sha256 string) string {
	if !api.ValidSHA256(sha256) {
		return ""
	}
	if _, err := os.Stat(s.path(sha256)); err == nil {
		return s.path(sha256)
	}
	all, _ := s.versions.Installed()
	for _, in := range all {
		if cur, _ := s.versions.Current(in.Name); cur != nil && cur.SHA256 == sha256 && cur.Coding != nil && cur.Coding.Method == api.CodingDelta {
			return s.versions.Files(cur, cur.FileName)
		}
	}
	return ""
}

// markRebuilding records that this machine is getting a payload as a delta, until the caller calls end.
func (s *payloadStore) markRebuilding(sha256 string) (end func()) {
	s.rebuilding.Store(sha256, true)
	return func() { s.rebuilding.Delete(sha256) }
}

// isRebuilding reports whether this machine is getting a payload as a delta right now.
func (s *payloadStore) isRebuilding(sha256 string) bool {
	_, ok := s.rebuilding.Load(sha256)
	return ok
}
