package identity

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"redflag/api"
	"redflag/trust"
)

// metadataName matches the name of a metadata file in a repository: an optional version, then the name
// under which a machine stores the file.
var metadataName = regexp.MustCompile(`^(?:(\d+)\.)?(\w[\w.-]*\.json)$`)

// Stored returns a metadata file that this machine trusts, such as "7.targets.json". Only the
// newest version of each file is stored.
func (s *Targets) Stored(name string) ([]byte, error) {
	parts := metadataName.FindStringSubmatch(name)
	if parts == nil {
		return nil, fs.ErrNotExist
	}
	b, err := os.ReadFile(filepath.Join(s.dir, parts[2]))
	if err != nil || parts[1] == "" {
		return b, err
	}
	if strconv.FormatInt(versionOf(b), 10) != parts[1] {
		return nil, fs.ErrNotExist
	}
	return b, nil
}

// versionOf returns the version of a metadata file, or -1.
func versionOf(data []byte) int64 {
	var file struct{ Signed struct{ Version int64 } }
	if json.Unmarshal(data, &file) != nil {
		return -1
	}
	return file.Signed.Version
}

// Seen returns the versions of the metadata that this machine trusts.
func (s *Targets) Seen() api.SignedVersions {
	s.seenMu.Lock()
	defer s.seenMu.Unlock()
	if s.seen == nil {
		root, _ := s.Stored("root.json") // missing before the first look-up
		targets, _ := s.Stored("targets.json")
		s.seen = &api.SignedVersions{Root: max(0, versionOf(root)), Targets: max(0, versionOf(targets))}
	}
	return *s.seen
}

func (s *Targets) forgetSeen() {
	s.seenMu.Lock()
	defer s.seenMu.Unlock()
	s.seen = nil
}

// lookUp calls find with the nodes' metadata or, if that is unavailable, with each neighbour's metadata
// in turn. Data from a neighbour never makes a command fail: if no neighbour helps, lookUp returns the
// error from the nodes.
func lookUp[T any](ctx context.Context, s *Targets, find func(*trust.Verifier, trust.FetchFunc) (T, error)) (T, error) {
	defer s.forgetSeen()
	try := func(fetch trust.FetchFunc) (found T, err error) {
		v, err := s.open(ctx, fetch)
		if err != nil {
			return found, err
		}
		return find(v, fetch)
	}
	found, err := try(s.fetch)
	if s.Neighbours == nil || !errors.Is(err, trust.ErrUnavailable) || ctx.Err() != nil {
		return found, err
	}
	for _, fetch := range s.Neighbours(ctx) {
		if found, err := try(fetch); err == nil {
			return found, nil
		}
	}
	return found, err
}
