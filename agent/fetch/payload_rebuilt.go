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

// HasRebuilt reports whether this machine has a payload that it has rebuilt or copied, and that is therefore in no swarm. It
// does not read the file, so it notices an edit only after OpenRebuilt has.
func (f *Fetcher) HasRebuilt(sha256 string) bool {
	info, err := os.Stat(f.findRebuilt(sha256))
	return err == nil && f.edited.known(sha256, info) == nil
}

// OpenRebuilt opens a payload that this machine has rebuilt from a delta or copied. The caller closes it. The file is verified
// first, because it may be the installed one, and neighbours must not see what an application has written there.
func (f *Fetcher) OpenRebuilt(sha256 string) (io.ReadCloser, error) {
	file, err := os.Open(f.findRebuilt(sha256))
	if err != nil {
		return nil, err
	}
	watched := durable.Watch(file)
	if err := f.edited.verify(file, sha256); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return watched, nil
}

// findRebuilt returns the path of a payload that this machine has rebuilt from a delta, or "".
func (f *Fetcher) findRebuilt(sha256 string) string {
	if !api.ValidSHA256(sha256) {
		return ""
	}
	if _, err := os.Stat(f.payloads.path(sha256)); err == nil {
		return f.payloads.path(sha256)
	}
	store := f.payloads.versions
	all, _ := store.Installed()
	for _, in := range all {
		if cur, _ := store.Current(in.Name); cur != nil && cur.SHA256 == sha256 && cur.Coding != nil && cur.Coding.Method == api.CodingDelta {
			return store.Files(cur, cur.FileName)
		}
	}
	return ""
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
