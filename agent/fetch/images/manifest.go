package images

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"time"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
	"redflag/internal/net/meter"
)

// meshWait is how long the mesh may take to deliver a manifest (a few kilobytes) before the agent asks
// the registry. If the registry fails too, the agent waits up to meshPatience for the mesh.
const (
	meshWait     = 4 * time.Second
	meshPatience = 30 * time.Second
)

// manifest is a manifest whose text matches the digest in its reference.
type manifest struct {
	registry.Manifest
	object api.ImageObject // refers to the manifest by digest
	text   []byte
}

// manifest returns a manifest that this machine is allowed to pull, and remembers its parts.
func (h access) manifest(ctx context.Context, o api.ImageObject) (*manifest, error) {
	d, err := h.describe(ctx, o)
	if err != nil {
		return nil, err
	}
	o.Reference = "sha256:" + d.SHA256
	m := &manifest{object: o}
	if m.text, err = h.read(ctx, o, d.Content); err != nil {
		return nil, err
	}
	if m.Manifest, err = registry.ParseManifest(o, m.text); err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "manifest %s is not understood: %v", o.URL(), err)
	}
	h.memory.putPart(o.URL(), part{Size: int64(len(m.text)), Granted: true})
	for _, p := range m.Parts {
		h.memory.putPart(p.Object.URL(), part{Size: p.Size})
	}
	if !m.Attestation { // it would take the place of an image whose layers are bases
		h.memory.putImage(o, registry.Layers(m.Parts))
	}
	return m, nil
}

// describe returns the descriptor of an object. Only the registry may resolve a tag: a node
// could point the tag at a different image.
func (h access) describe(ctx context.Context, o api.ImageObject) (d api.ImageDescriptor, err error) {
	if o.IsTag() {
		return h.resolve(ctx, o)
	}
	if o.SHA256() == "" {
		return d, api.Errorf(api.CodeNotFound, "the mesh carries no content with the digest %.100s", o.Reference)
	}
	known, ok := h.memory.part(o.URL())
	d.Content = api.Content{SHA256: o.SHA256(), Size: known.Size, Origins: []string{o.URL()}}
	here := ok && h.cfg.Mirror.Has(d.Content)
	if ok && (known.Granted || !here) {
		return d, nil // the size is known from the manifest, and a node asks the registry before it delivers
	}
	// A node knows the images of published versions, even those that the registry has deleted. A false
	// size from a node is harmless for a manifest, whose text is verified as a whole.
	if ok || o.Kind == api.ImageManifests {
		answer, err := h.cfg.Mirror.Image(ctx, o, h.fileOf(o, known.Size))
		if err == nil && answer.SHA256 == d.SHA256 {
			d.Size = cmp.Or(known.Size, answer.Size)
			return d, nil
		}
		if err != nil && !ok && !h.registries.HasLogin(o) && !h.promised(o) && !h.cfg.Mirror.WaitsForLink(meter.Images) {
			return d, err // the engine asks the registry itself
		}
	}
	// The mirror may have the content from another repository, which may be private.
	return h.registries.Head(ctx, o)
}

// read returns a manifest from the mesh, or else from its registry, verified against its digest.
func (h access) read(ctx context.Context, o api.ImageObject, c api.Content) ([]byte, error) {
	if c.Size > registry.MaxManifest {
		return nil, api.Errorf(api.CodeTooLarge, "manifest %s has %s", o.URL(), api.Bytes(c.Size))
	}
	file := h.fileOf(o, c.Size)
	file.Content = c
	b, meshErr := h.readMesh(ctx, file, meshWait)
	if meshErr == nil {
		return b, nil
	}
	telemetry.For(ctx, h.log).Debug("fetching the manifest from the registry", "object", o.URL(), telemetry.KeyError, meshErr)
	b, err := h.readRegistry(ctx, o, c)
	if err != nil && errors.Is(meshErr, context.DeadlineExceeded) { // the link is slow, and only the mesh has the manifest
		return h.readMesh(ctx, file, meshPatience)
	}
	return b, err
}

func (h *Handler) readRegistry(ctx context.Context, o api.ImageObject, c api.Content) (b []byte, err error) {
	resp, err := h.registries.Get(ctx, o, 0, -1)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if b, err = registry.ReadManifest(o, resp.Body); err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != c.SHA256 {
		return nil, api.Errorf(api.CodeUnavailable, "registry %s has sent a manifest that does not match %s", o.Registry, o.Reference)
	}
	c.Size = int64(len(b))
	if err := h.cfg.Mirror.Add(ctx, c, bytes.NewReader(b)); err != nil {
		telemetry.For(ctx, h.log).Debug("manifest not kept", "object", o.URL(), telemetry.KeyError, err)
	}
	return b, nil
}

func (h *Handler) readMesh(ctx context.Context, wanted fetch.File, wait time.Duration) ([]byte, error) {
	if !h.cfg.Mirror.WaitsForLink(meter.Images) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	file, err := h.cfg.Mirror.Open(ctx, wanted) // Open verifies the content
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}
