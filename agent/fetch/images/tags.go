package images

import (
	"context"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

// registryWait is how long to wait for a registry when this machine could also answer by itself. For
// a tag, the duration of its last look-up is added: some links are slow without being down.
const registryWait = 4 * time.Second

// resolve looks up a tag at its registry. While the registry is unreachable, it returns the tag's last
// known image, if the operators allow this.
func (h *Handler) resolve(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	last, known := h.memory.tag(o.URL())
	if !known || !h.cfg.Settings().Bool(api.SettingAgentTags) {
		return h.lookUp(ctx, o)
	}
	type answer struct {
		d   api.ImageDescriptor
		err error
	}
	answers := make(chan answer, 1)
	go func() { // a late answer is remembered for the next pull
		d, err := h.lookUp(context.WithoutCancel(ctx), o)
		answers <- answer{d, err}
	}()
	got := answer{err: context.DeadlineExceeded}
	select {
	case got = <-answers:
		if got.err == nil || api.CodeOf(got.err) == api.CodeNotFound {
			return got.d, got.err
		}
	case <-time.After(registryWait + last.Took):
	case <-ctx.Done():
		return api.ImageDescriptor{}, ctx.Err()
	}
	telemetry.For(ctx, h.log).Warn("registry does not respond: the tag names what it has named last", "object", o.URL(), "seen", last.At, telemetry.KeyError, got.err)
	return last.ImageDescriptor, nil
}

// lookUp asks the registry about a tag, and remembers the answer.
func (h *Handler) lookUp(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	began := time.Now()
	d, err := h.registries.Head(ctx, o)
	switch {
	case err == nil:
		h.memory.putTag(o.URL(), d, time.Since(began))
	case api.CodeOf(err) == api.CodeNotFound: // an outage must not bring a withdrawn image back
		h.memory.forgetTag(o.URL())
	}
	return d, err
}
