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
	p.freeSpace(diskSpaceFor(target) + more)
	return nil
}

// freeSpace removes payloads that no command needs, until the disk has this many bytes free.
func (f *Fetcher) freeSpace(bytes int64) {
	f.keeping.Lock()
	defer f.keeping.Unlock()
	needed, _, err := f.cfg.Journal.Downloads()
	if err == nil {
		err = f.cfg.Payloads.MakeRoom(bytes, needed...)
	}
	if err != nil {
		f.log.Warn("removing payloads of other versions failed", telemetry.KeyError, err)
	}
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
