package execute

import (
	"context"

	"redflag/api"
)

// Images gets container images for the engines of this machine.
type Images interface {
	// Prefetch gets all parts of an image that this machine can run. It calls progress after
	// each part.
	Prefetch(ctx context.Context, manifest api.ImageObject, progress func(api.Transfer)) error
	// Serves reports whether the machine's engines pull through the agent.
	Serves() bool
	// Afford returns an error if pinned images do not fit into the site's data cap.
	Afford(ctx context.Context, pinned []string) error
}

// prefetchImage downloads a container image into the cache, so that a later pull by the container engine needs no link.
func (e *Executor) prefetchImage(ctx context.Context, t *task) error {
	manifest, err := api.ImageManifest(t.cmd.Artifact, t.cmd.Version)
	if err != nil {
		return err
	}
	e.setPhase(t, api.PhaseDownloading)
	t.job.SetProgress(t.Transfer.Total, t.Transfer.Done)
	return e.downloadIfAllowed(ctx, t, func() error {
		return e.images.Prefetch(ctx, manifest, func(x api.Transfer) { t.job.SetProgress(x.Total, x.Done) })
	})
}
