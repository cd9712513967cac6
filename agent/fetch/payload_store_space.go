package fetch

import (
	"errors"
	"slices"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/trust"
)

// keep records in the journal that a command needs the payloads with these hashes.
func (s *payloadStore) keep(cmd *api.Command, hashes ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.journal.KeepDownload(cmd, hashes...)
}

// freeSpace removes payloads that no command needs, until the disk has this many bytes free.
func (s *payloadStore) freeSpace(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	needed, _, err := s.journal.Downloads()
	if err == nil {
		err = s.swarm.MakeRoom(bytes, needed...)
	}
	if err != nil {
		s.log.Warn("removing payloads of other versions failed", telemetry.KeyError, err)
	}
}

// prune removes the payloads that are not installed, that no command needs, and that are not kept
// for a retry.
func (s *payloadStore) prune() {
	s.mu.Lock()
	defer s.mu.Unlock()
	needed, spare, err := s.journal.Downloads() // read first: a command installs its payload before it releases the download
	installed, errInstalled := s.versions.Payloads()
	err = errors.Join(err, errInstalled)
	if err == nil {
		err = errors.Join(s.swarm.Retain(slices.Concat(installed, needed, spare)), s.removeUnneeded(needed))
	}
	if err != nil {
		s.log.Warn("removing old payloads failed", telemetry.KeyError, err)
	}
}

// diskSpaceFor returns how many bytes of disk space the install of target needs in total: for the download, for the payload that
// is made from it, for a copy unless the payload itself is installed, and for the unpacked files.
func diskSpaceFor(target trust.Target) int64 {
	r := recordOf(target)
	space := target.Length
	if r.Coding != nil && r.Coding.Method == api.CodingDelta {
		space += r.Length
		r.Coding = nil // the install begins with the rebuilt file
	}
	if !isStoredOnce(&r) {
		space += r.Length
	}
	if r.Install != nil {
		space += r.Install.UnpackedSize
	}
	return space
}
