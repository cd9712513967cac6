package mirror

import (
	"context"
	"errors"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

const (
	// congestedTries is how often a machine tries to get a delta over a full link.
	congestedTries = 3
	// A link counts as full if a failed attempt has lasted silence, while downloads have carried congestedBytes.
	congestedBytes = 64 << 10
)

// despiteCongestion repeats get, which fetches a delta, if other downloads have kept the node's answers from arriving in
// time. The whole file would only fill the link further.
func (m *Mirror) despiteCongestion(ctx context.Context, get func() error) error {
	for try := 1; ; try++ {
		began, before := time.Now(), m.carried()
		err := get()
		code := api.CodeOf(err)
		late := errors.Is(err, contentstore.ErrStalled) || errors.Is(err, context.DeadlineExceeded) || code == api.CodeUnavailable || code == api.CodeIndeterminate
		if !late || try == congestedTries || time.Since(began) < silence || m.carried()-before < congestedBytes || !backoff.Sleep(ctx, nodePause) {
			return err
		}
	}
}

// carried returns the bytes that this machine's downloads have taken of the link.
func (m *Mirror) carried() int64 {
	if m.cfg.Meter == nil {
		return 0
	}
	return meter.Counts(m.cfg.Meter.Read().Bytes).Downloads()
}
