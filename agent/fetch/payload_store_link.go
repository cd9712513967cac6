package fetch

import (
	"context"
	"errors"
	"io"
	"os"

	"redflag/agent/host/versions"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/footprint"
	"redflag/trust"
)

// A payload that is one uncompressed file is written once and stored once: the downloaded file itself becomes the installed
// one, by a hard link, and peers get it from there.

// isStoredOnce reports whether the download of a version can be its installed file on this system.
func isStoredOnce(r *versions.Record) bool {
	return durable.CanLink && footprint.IsPlainFile(r.Coding, r.Install)
}

// link makes path a hard link to the downloaded payload of a version, and returns an error unless that file has the
// signed bytes. It reports false if the caller has to copy the payload instead, for example because it is compressed.
func (s *payloadStore) link(path string, r *versions.Record) (linked bool, err error) {
	src, err := s.open(r)
	if err != nil {
		return false, err
	}
	defer src.Close()
	file, isPlain := src.(*os.File)
	if !isPlain {
		return false, nil
	}
	if err := s.linkOnce(file.Name(), path); err != nil {
		if durable.CanLink {
			s.log.Info("payload is copied, because it cannot be linked", "artifact", r.Name, "version", r.Version, "reason", err.Error())
		}
		s.freeSpace(r.Length) // diskSpaceFor has counted no copy
		return false, nil
	}
	if r.Coding == nil {
		if err := s.swarm.ShareFrom(r.InfoHash, path); err != nil {
			s.log.Warn("payload is copied, because it cannot be shared from its installed file", telemetry.KeyError, err)
			return false, os.Remove(path)
		}
	}
	return true, trust.CopyVerified(io.Discard, file, r.Length, r.SHA256)
}

// linkOnce makes path a hard link to a downloaded file, or returns why it has not. It refuses a file that is installed
// already: if two versions were one file, an edit of the current one would also change the one that a rollback needs.
func (s *payloadStore) linkOnce(downloaded, path string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return durable.LinkAsNew(downloaded, path)
}

// removeSecondCopies deletes the downloaded payloads that are second copies of installed files, and shares those files instead.
// An install that has not linked its payload leaves such a copy.
func (s *payloadStore) removeSecondCopies(ctx context.Context) {
	installed, err := s.versions.Installed()
	if err != nil {
		s.log.Warn("removing second copies of payloads failed", telemetry.KeyError, err)
	}
	for _, in := range installed {
		r, err := s.versions.Current(in.Name)
		if err != nil || r == nil {
			continue
		}
		second := s.findSecondCopy(r)
		if second == "" {
			continue
		}
		log := s.log.With("artifact", r.Name, "version", r.Version)
		if err := s.shareInstalled(ctx, r, second); err == nil {
			log.Info("second copy of a payload removed", "bytes", r.Length)
		} else if logged, _ := s.keptCopies.Swap(r.InfoHash, err.Error()); logged != err.Error() && ctx.Err() == nil {
			log.Info("second copy of a payload is kept", "reason", err.Error())
		}
	}
}

// findSecondCopy returns the path of the swarm's own file with the bytes of a version's installed file, or "" if there is none.
func (s *payloadStore) findSecondCopy(r *versions.Record) string {
	if r.InfoHash == "" || !isStoredOnce(r) {
		return ""
	}
	src, err := s.open(r)
	if err != nil {
		return ""
	}
	defer src.Close()
	if file, ok := src.(*os.File); ok && !durable.IsLinked(file.Name()) {
		return file.Name()
	}
	return ""
}

// shareInstalled verifies the installed file of a version, and makes the swarm share that file instead of the file second.
// The checks that cost nothing come before the hash.
func (s *payloadStore) shareInstalled(ctx context.Context, r *versions.Record, second string) error {
	path := s.versions.Files(r, r.FileName)
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() != r.Length {
		return errors.New("the installed file does not have the signed length")
	}
	if err := tryLink(path, second+".probe"); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = file.Close() })() // hashing a large file must not delay the agent's exit
	if err := s.edited.verify(file, r.SHA256); err != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	return s.swarm.ShareFrom(r.InfoHash, path)
}

// tryLink returns an error unless probe can be a hard link to the file at path. It removes that link again.
func tryLink(path, probe string) error {
	_ = os.Remove(probe) // a crash may have left it
	if err := os.Link(path, probe); err != nil {
		return err
	}
	return os.Remove(probe)
}
