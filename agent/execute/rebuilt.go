package execute

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"

	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
	"redflag/trust"
)

// Rebuilt has the payloads that this machine has rebuilt, for its neighbours. It is safe for concurrent use.
type Rebuilt struct {
	contents contentStore
	coming   sync.Map // by SHA-256
}

// NewRebuilt returns the rebuilt payloads of the versions in a store.
func NewRebuilt(store *versions.Store) *Rebuilt {
	return &Rebuilt{contents: contentStore{versions: store}}
}

// Rebuilds reports whether the machine is getting a payload as a delta.
func (r *Rebuilt) Rebuilds(sha256 string) bool {
	_, ok := r.coming.Load(sha256)
	return ok
}

// HasRebuilt reports whether the machine has a payload, but not in the swarm.
func (r *Rebuilt) HasRebuilt(sha256 string) bool {
	path, _ := r.find(sha256)
	_, err := os.Stat(path)
	return err == nil
}

// OpenRebuilt opens such a payload.
func (r *Rebuilt) OpenRebuilt(sha256 string) (io.ReadCloser, error) {
	path, installed := r.find(sha256)
	if installed == nil {
		return os.Open(path)
	}
	// The application may have changed its file, and what it has written is not for the neighbours.
	f, err := r.contents.openInstalled(installed)
	if err != nil {
		return nil, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// find returns the path of a rebuilt payload, or "". If that is the file of an installed version, it returns its record too.
func (r *Rebuilt) find(sha256 string) (path string, installed *versions.Record) {
	if !api.ValidSHA256(sha256) {
		return "", nil
	}
	if _, err := os.Stat(r.contents.path(sha256)); err == nil {
		return r.contents.path(sha256), nil
	}
	store := r.contents.versions
	all, _ := store.Installed()
	for _, in := range all {
		if cur, _ := store.Current(in.Name); cur != nil && cur.SHA256 == sha256 && cur.Coding != nil && cur.Coding.Method == api.CodingDelta {
			return store.Files(cur, cur.FileName), cur
		}
	}
	return "", nil
}

// borrow gets the payload of target from a neighbour that has only had a delta, and so is in no swarm for it. An urgent
// command does not wait for that.
func (e *Executor) borrow(ctx context.Context, t *task, target trust.Target) (r versions.Record, ok bool) {
	r = recordOf(target)
	if target.Length <= api.SmallContent || t.hurries() {
		return r, false
	}
	e.setPhase(t, api.PhaseDownloading)
	err := e.withLink(ctx, t, func() error {
		return e.mirror.Borrow(ctx, api.Content{SHA256: r.SHA256, Size: r.Length}, func(from io.Reader) error { return e.storeCopy(t, target, from) })
	})
	if err != nil {
		t.log.Debug("payload not copied from a neighbour", telemetry.KeyError, err)
		return r, false
	}
	t.log.Info("payload copied from a neighbour that has rebuilt it", "length", r.Length)
	return copied(t, r), true
}

// storeCopy verifies the decoded payload of target, and stores it like a rebuilt one.
func (e *Executor) storeCopy(t *task, target trust.Target, from io.Reader) error {
	length, sum := target.Content()
	if err := e.keep(t, sum); err != nil {
		return err
	}
	if err := e.makeRoom(t, target, 0); err != nil {
		return err
	}
	path := e.contents.path(sum)
	if err := e.contents.write(path+suffixPartial, func(w io.Writer) error { return trust.CopyVerified(w, from, length, sum) }); err != nil {
		return err
	}
	return durable.Rename(path+suffixPartial, path)
}

// copied counts a payload that storeCopy has stored, and returns its record.
func copied(t *task, r versions.Record) versions.Record {
	t.Transfer.Add(api.Transfer{FromPeers: r.Length})
	t.Transfer.Total, t.Transfer.Done = r.Length, r.Length
	return asCopy(r)
}

// asCopy returns the record of a payload that storeCopy has stored.
func asCopy(r versions.Record) versions.Record {
	r.Coding = &api.Coding{Method: api.CodingDelta, Length: r.Length, SHA256: r.SHA256}
	return r
}
