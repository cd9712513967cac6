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
	if target.Length <= api.SmallContent || t.hurries() || e.keep(t, r.SHA256) != nil {
		return r, false
	}
	e.setPhase(t, api.PhaseDownloading)
	path := e.contents.path(r.SHA256)
	err := e.withLink(ctx, t, func() error {
		return e.mirror.Borrow(ctx, api.Content{SHA256: r.SHA256, Size: r.Length}, func(from io.Reader) error {
			if err := e.makeRoom(t, target, 0); err != nil {
				return err
			}
			return e.contents.write(path+suffixPartial, func(w io.Writer) error { return trust.CopyVerified(w, from, r.Length, r.SHA256) })
		})
	})
	if err == nil {
		err = durable.Rename(path+suffixPartial, path)
	}
	if err != nil {
		t.log.Debug("payload not copied from a neighbour", telemetry.KeyError, err)
		return r, false
	}
	t.Transfer.Add(api.Transfer{FromPeers: r.Length})
	t.Transfer.Total, t.Transfer.Done = r.Length, r.Length
	t.log.Info("payload copied from a neighbour that has rebuilt it", "length", r.Length)
	r.Coding = &api.Coding{Method: api.CodingDelta, Length: r.Length, SHA256: r.SHA256} // it is stored like a rebuilt one
	return r, true
}
