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

// LinkPayload makes path a hard link to the downloaded payload of a version, and returns an error unless that file has the
// signed bytes. It reports false if the caller has to copy the payload instead, for example because it is compressed.
func (f *Fetcher) LinkPayload(path string, r *versions.Record) (linked bool, err error) {
	src, err := f.payloads.open(r)
	if err != nil {
		return false, err
	}
	defer src.Close()
	file, isPlain := src.(*os.File)
	if !isPlain {
		return false, nil
	}
	if err := f.linkOnce(file.Name(), path); err != nil {
		if durable.CanLink {
			f.log.Info("payload is copied, because it cannot be linked", "artifact", r.Name, "version", r.Version, "reason", err.Error())
		}
		f.freeSpace(r.Length) // diskSpaceFor has counted no copy
		return false, nil
	}
	if r.Coding == nil {
		if err := f.cfg.Payloads.ShareFrom(r.InfoHash, path); err != nil {
			f.log.Warn("payload is copied, because it cannot be shared from its installed file", telemetry.KeyError, err)
			return false, os.Remove(path)
		}
	}
	return true, trust.CopyVerified(io.Discard, file, r.Length, r.SHA256)
}

// linkOnce makes path a hard link to a downloaded file, or returns why it has not. It refuses a file that is installed
// already: if two versions were one file, an edit of the current one would also change the one that a rollback needs.
func (f *Fetcher) linkOnce(downloaded, path string) error {
	f.keeping.Lock()
	defer f.keeping.Unlock()
	return durable.LinkAsNew(downloaded, path)
}

// ShareInstalled deletes the downloaded payloads that are second copies of installed files, and shares those files instead.
// An install that has not linked its payload leaves such a copy.
func (f *Fetcher) ShareInstalled(ctx context.Context) {
	installed, err := f.cfg.Versions.Installed()
	if err != nil {
		f.log.Warn("removing second copies of payloads failed", telemetry.KeyError, err)
	}
	for _, in := range installed {
		r, err := f.cfg.Versions.Current(in.Name)
		if err != nil || r == nil {
			continue
		}
		second := f.findSecondCopy(r)
		if second == "" {
			continue
		}
		log := f.log.With("artifact", r.Name, "version", r.Version)
		if err := f.shareInstalled(ctx, r, second); err == nil {
			log.Info("second copy of a payload removed", "bytes", r.Length)
		} else if logged, _ := f.keptCopies.Swap(r.InfoHash, err.Error()); logged != err.Error() && ctx.Err() == nil {
			log.Info("second copy of a payload is kept", "reason", err.Error())
		}
	}
}

// findSecondCopy returns the path of the swarm's own file with the bytes of a version's installed file, or "" if there is none.
func (f *Fetcher) findSecondCopy(r *versions.Record) string {
	if r.InfoHash == "" || !isStoredOnce(r) {
		return ""
	}
	src, err := f.payloads.open(r)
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
func (f *Fetcher) shareInstalled(ctx context.Context, r *versions.Record, second string) error {
	path := f.cfg.Versions.Files(r, r.FileName)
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
	if err := f.edited.verify(file, r.SHA256); err != nil {
		return errors.Join(context.Cause(ctx), err)
	}
	return f.cfg.Payloads.ShareFrom(r.InfoHash, path)
}

// tryLink returns an error unless probe can be a hard link to the file at path. It removes that link again.
func tryLink(path, probe string) error {
	_ = os.Remove(probe) // a crash may have left it
	if err := os.Link(path, probe); err != nil {
		return err
	}
	return os.Remove(probe)
}
