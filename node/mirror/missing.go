package mirror

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/containers/registry"
	"redflag/node/missing"
	"redflag/trust/pki"
)

// unsupplied reports whether an error means that no source has delivered a file, and not that somebody has refused it.
func unsupplied(err error) bool {
	if err == nil || errors.Is(err, registry.ErrRefused) || durable.DiskFailed(err) {
		return false
	}
	code := api.CodeOf(err)
	return code == api.CodeNotFound || code == api.CodeUnavailable
}

// searchAfter starts the search for content if err means that no source has delivered it.
func (m *Mirror) searchAfter(err error, sha256 string) {
	if unsupplied(err) {
		m.search.Lacks(sha256, api.CodeOf(err) == api.CodeNotFound && !errors.Is(err, ErrForbidden))
	}
}

// errComing means that the caller should ask again, because a machine brings the content or may do so.
var errComing = errors.New("the content is on its way to this node")

// orFromMachines answers a request for content. While a machine may bring that, it returns errComing after requestWait: an error
// would make the caller's command fail. If nobody can, its error says so.
func (m *Mirror) orFromMachines(ctx context.Context, caller pki.Identity, sha256 string, answer func(context.Context) (any, error)) (any, error) {
	if caller.Role != pki.RoleAgent || !m.nodes.Serves(caller.Region) {
		return answer(ctx)
	}
	if m.search.Where(sha256) == missing.Elsewhere { // it may have got there since the last fetch has failed
		m.fetches.Forget(sha256)
	}
	out, err := answer(ctx)
	if !unsupplied(err) {
		return out, err
	}
	coming, lost := m.search.Asked(caller.ID, sha256)
	switch {
	case coming && m.awaitArrival(ctx, sha256):
		return answer(ctx)
	case coming:
		return nil, errComing
	case lost != "":
		return nil, api.Errorf(api.CodeOf(err), "%s", lost)
	}
	return nil, err
}

// awaitArrival reports whether content is here within requestWait.
func (m *Mirror) awaitArrival(ctx context.Context, sha256 string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestWait)
	defer cancel()
	for range backoff.Rounds(ctx, keepTick, &m.changes) {
		if m.has(sha256) {
			return true
		}
	}
	return false
}

// comingState returns the state of content for errComing. Its progress grows, so that the caller keeps waiting.
func comingState() api.ContentState { return api.ContentState{Progress: time.Now().UnixMilli()} }

// Take is missing.Keeper.Take for content.
func (m *Mirror) Take(f missing.File, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	torrent, err := receive(io.LimitReader(file, f.Size), f.Size)
	if err != nil {
		return err
	}
	return m.keep(f.Content, path, torrent)
}
