package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"redflag/agent/host/system"
	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/p2p/contentstore"
)

// Prefetch gets the image of a manifest or, for an index, the images that this machine can run.
// It succeeds if the whole image is then in the agent's mirror, which keeps the image until it needs
// the space. progress is called after each part.
func (h *Handler) Prefetch(ctx context.Context, image api.ImageObject, progress func(api.Transfer)) error {
	blobs, size, err := h.authorize(ctx, image).blobs(ctx, image)
	if err != nil {
		return err
	}
	if quota := h.cfg.Mirror.Quota(); size > quota {
		return api.Failf(api.ErrorDisk, "image %s needs %s, but the package cache of this machine is limited to %s; raise the setting %s", image.URL(), api.Bytes(size), api.Bytes(quota), api.SettingAgentMirror)
	}
	if err := h.afford(ctx, blobs); err != nil {
		return err
	}
	if err := h.fetchAll(ctx, blobs, size, progress); err != nil {
		return err
	}
	for _, b := range blobs {
		if !h.cfg.Mirror.Has(b.Content()) {
			return api.Failf(api.ErrorDisk, "%s was deleted again, because other content needed the space; raise the setting %s", b.Object.URL(), api.SettingAgentMirror)
		}
	}
	h.memory.flush() // the machine may lose its power as soon as it has reported success
	return nil
}

// maxFetches is the number of blobs that Prefetch requests at a time, so that the link is not idle between two. The mirror
// decides how many it downloads.
const maxFetches = 6

// fetchAll gets blobs that have a size in all.
func (h *Handler) fetchAll(ctx context.Context, blobs []registry.Part, size int64, progress func(api.Transfer)) error {
	var mu sync.Mutex
	done := api.Transfer{Total: size}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxFetches)
	for _, b := range blobs {
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := h.authorize(ctx, b.Object).fetch(ctx, b); err != nil { // authorize each blob: a token lasts only minutes
				return fmt.Errorf("get %s: %w", b.Object.URL(), classified(err))
			}
			mu.Lock()
			defer mu.Unlock()
			done.Done += b.Size
			progress(done)
			return nil
		})
	}
	return group.Wait()
}

// blobs returns the blobs of an image that this machine can run, and their size in bytes.
func (h access) blobs(ctx context.Context, image api.ImageObject) (blobs []registry.Part, size int64, err error) {
	arch := new(system.System).Arch()
	manifests := []api.ImageObject{image}
	for i := 0; i < len(manifests); i++ {
		m, err := h.manifest(ctx, manifests[i])
		if err != nil {
			return nil, 0, fmt.Errorf("get %s: %w", manifests[i].URL(), classified(err))
		}
		parts := m.Parts
		if m.MediaType.IsIndex() {
			if parts = runnable(parts, arch); len(parts) == 0 {
				return nil, 0, api.Failf(api.ErrorVerify, "image %s is not for linux/%s", image.URL(), arch)
			}
		}
		for _, p := range parts {
			switch {
			case p.Object.Kind == api.ImageManifests:
				manifests = append(manifests, p.Object)
			case p.Size > 0 && !slices.ContainsFunc(blobs, func(b registry.Part) bool { return b.Object == p.Object }):
				blobs, size = append(blobs, p), size+p.Size
			}
		}
		if len(manifests)+len(blobs) > registry.MaxParts {
			return nil, 0, api.Failf(api.ErrorVerify, "image %s has more than %d parts", image.URL(), registry.MaxParts)
		}
	}
	return blobs, size, nil
}

// runnable returns the manifests of an index that match an architecture, or else those without a platform.
func runnable(all []registry.Part, arch string) []registry.Part {
	if parts := registry.Select(all, func(p registry.Part) bool { return p.RunsOn(arch) }); len(parts) > 0 {
		return parts
	}
	return registry.Select(all, func(p registry.Part) bool { return p.Platform == nil })
}

// fetch gets a blob through the mesh, or else from its registry.
func (h access) fetch(ctx context.Context, b registry.Part) error {
	if _, err := h.describe(ctx, b.Object); err != nil {
		return err
	}
	file, err := h.cfg.Mirror.Open(ctx, h.withBase(h.fileOf(b.Object, b.Size), b.Object))
	if err != nil {
		return err
	}
	h.memory.putPart(b.Object.URL(), part{Size: b.Size, Granted: true})
	return file.Close()
}

// classified says whether the command is worth another try.
func classified(err error) error {
	switch code := api.CodeOf(err); {
	case errors.Is(err, contentstore.ErrNoRoom):
		return api.Failf(api.ErrorDisk, "%w; raise the setting %s", err, api.SettingAgentMirror)
	case code == api.CodeNotFound, code == api.CodeDenied, code == api.CodeInvalid:
		return api.Failf(api.ErrorRefused, "%w", err)
	}
	return api.Failf(api.ErrorNetwork, "%w", err)
}
