package fetch

import (
	"errors"
	"slices"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/trust"
)

// protectFromCleanup records in the journal that the command needs the payloads with these hashes, so that no other command's clean-up
// removes them.
func (p *payload) protectFromCleanup(hashes ...string) error {
	p.keeping.Lock()
	defer p.keeping.Unlock()
	return p.cfg.Journal.KeepDownload(&p.job.cmd, hashes...)
}

// makeRoom frees disk space for the download and install of target. more is a number of additional bytes to free. Only payloads
// that no command needs are removed.
func (p *payload) makeRoom(target trust.Target, more int64) error {
	if err := p.protectFromCleanup(target.Custom.InfoHash); err != nil {
		return err
	}
	p.keeping.Lock()
	defer p.keeping.Unlock()
	needed, _, err := p.cfg.Journal.Downloads()
	if err == nil {
		err = p.cfg.Payloads.MakeRoom(diskSpaceFor(target)+more, needed...)
	}
	if err != nil {
		p.job.log.Warn("removing payloads of other versions failed", telemetry.KeyError, err)
	}
	return nil
}

// PrunePayloads removes the payloads that are not installed, that no command needs, and that are not kept
// for a retry.
func (f *Fetcher) PrunePayloads() {
	f.keeping.Lock()
	defer f.keeping.Unlock()
	needed, spare, err := f.cfg.Journal.Downloads() // read first: a command installs its payload before it releases the download
	installed, errInstalled := f.cfg.Versions.Payloads()
	err = errors.Join(err, errInstalled)
	if err == nil {
		err = errors.Join(f.cfg.Payloads.Retain(slices.Concat(installed, needed, spare)), f.payloads.removeUnneeded(needed))
	}
	if err != nil {
		f.log.Warn("removing old payloads failed", telemetry.KeyError, err)
	}
}

// diskSpaceFor returns how many bytes of disk space the install of target needs in total: for the download, for the copy that the
// installer verifies, and for the unpacked files.
func diskSpaceFor(target trust.Target) int64 {
	length, _ := target.Content()
	space := target.Length + length
	if c := target.Custom.Coding; c != nil && c.Method == api.CodingDelta {
		space += length // the payload is rebuilt before the installer copies it
	}
	if how := target.Custom.Install; how != nil {
		space += how.UnpackedSize
	}
	return space
}
