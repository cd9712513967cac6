package fetch

import (
	"errors"
	"io"
	"os"

	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
)

// hasRebuilt reports whether this machine has a payload that it has rebuilt or copied, and that is therefore in no swarm.
func (f *Fetcher) hasRebuilt(sha256 string) bool {
	path, _ := f.findRebuilt(sha256)
	_, err := os.Stat(path)
	return err == nil
}

// OpenRebuilt opens a payload that this machine has rebuilt from a delta or copied. The caller closes it.
func (f *Fetcher) OpenRebuilt(sha256 string) (io.ReadCloser, error) {
	path, installed := f.findRebuilt(sha256)
	if installed == nil {
		return os.Open(path)
	}
	// Verify the installed file: the application may have changed it, and neighbours must not see what the application wrote.
	file, err := f.payloads.openInstalled(installed)
	if err != nil {
		return nil, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// findRebuilt returns the path of a payload that this machine has rebuilt from a delta, or "". If the path is the file of an
// installed version, the record of that version is returned too.
func (f *Fetcher) findRebuilt(sha256 string) (path string, installed *versions.Record) {
	if !api.ValidSHA256(sha256) {
		return "", nil
	}
	if _, err := os.Stat(f.payloads.path(sha256)); err == nil {
		return f.payloads.path(sha256), nil
	}
	store := f.payloads.versions
	all, _ := store.Installed()
	for _, in := range all {
		if cur, _ := store.Current(in.Name); cur != nil && cur.SHA256 == sha256 && cur.Coding != nil && cur.Coding.Method == api.CodingDelta {
			return store.Files(cur, cur.FileName), cur
		}
	}
	return "", nil
}

// markAsCopy marks a version's record so that its payload is read from the directory of rebuilt payloads, and not from the swarm.
func markAsCopy(r versions.Record) versions.Record {
	r.Coding = &api.Coding{Method: api.CodingDelta, Length: r.Length, SHA256: r.SHA256}
	return r
}

// storeCopy reads the uncompressed payload of target, verifies it against the signed hash, and stores it beside the rebuilt
// payloads.
func (p *payload) storeCopy(target trust.Target, from io.Reader) error {
	length, sum := target.Content()
	if err := p.protectFromCleanup(sum); err != nil {
		return err
	}
	if err := p.makeRoom(target, 0); err != nil {
		return err
	}
	path := p.payloads.path(sum)
	if err := p.payloads.write(path+suffixPartial, func(w io.Writer) error { return trust.CopyVerified(w, from, length, sum) }); err != nil {
		return err
	}
	return durable.Rename(path+suffixPartial, path)
}

// isRebuilding reports whether this machine is getting a payload as a delta right now.
func (f *Fetcher) isRebuilding(sha256 string) bool {
	_, ok := f.rebuildingPayloads.Load(sha256)
	return ok
}
