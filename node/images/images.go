// Package images keeps the container images of published versions in each region, for as long as a
// machine may install such a version or roll back to it, because registries delete old images.
//
// It must never hold credentials for a registry: a private image is kept once a machine has
// pulled it.
package images

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
	"redflag/node/metadata"
	"redflag/node/mirror"
	"redflag/node/missing"
	"redflag/node/nodes"
	"redflag/node/replica"
)

const (
	// lookInterval is the time between two checks for new versions and missing parts.
	lookInterval = 2 * time.Second
	// A part that could not be fetched is tried again after retryInterval, or after
	// refusedInterval if its registry does not serve it publicly. An attempt asks the registry and the other
	// nodes, so nodes.Retries lengthens the first pause while failures go on.
	retryInterval   = time.Minute
	refusedInterval = 30 * time.Minute
	publicFile      = "public-images.json"
	maxPublicFile   = 64 << 20 // bytes
)

// Config configures a Keeper. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Metadata *metadata.Metadata
	Mirror   *mirror.Mirror
	Search   *missing.Search
	Logger   hclog.Logger
}

// Keeper is the part of a node that keeps images. It is safe for concurrent use.
type Keeper struct {
	cfg     Config
	retries nodes.Retries // by URL
	prepare func(ctx context.Context, base, result api.Content)

	planning sync.Mutex // guards planner, and is taken before mu
	planner  planner
	noting   sync.Mutex // held while public is replaced, and taken before mu

	mu   sync.Mutex
	plan plan // replaced as a whole, never modified
	// public holds the parts that their registry has served publicly, by URL. It is also stored on
	// disk, because a registry can no longer answer for parts that it has deleted.
	public map[string]api.Content
}

// New returns a Keeper. The caller must call Run.
func New(cfg Config) *Keeper {
	cfg.Logger = cfg.Logger.Named("images")
	k := &Keeper{cfg: cfg, planner: planner{cfg: cfg}}
	if durable.ReadJSON(cfg.Replica.Path(publicFile), maxPublicFile, &k.public) != nil || k.public == nil {
		k.public = map[string]api.Content{} // the registries will be asked again
	}
	return k
}

// OnLayers sets the function that makes the delta between two layers. Call it before Run.
func (k *Keeper) OnLayers(prepare func(ctx context.Context, base, result api.Content)) {
	k.prepare = prepare
}

// Pinned reports whether a published version needs the file with this SHA-256.
func (k *Keeper) Pinned(sha256 string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.plan.pinned[sha256]
}

// KnowsPins implements mirror.Pinner.
func (k *Keeper) KnowsPins() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.plan.pinned != nil
}

// LeftOut returns the number of images of published versions for which the quota has no room.
func (k *Keeper) LeftOut() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.plan.leftOut
}

// Published returns a part of a kept image, looked up by the name that the published version uses for it.
func (k *Keeper) Published(o api.ImageObject) (mirror.PublishedPart, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p, ok := k.plan.parts[o]
	if c, public := k.public[o.URL()]; public {
		return mirror.PublishedPart{Content: c, Public: true}, ok
	}
	return mirror.PublishedPart{Content: p.Content()}, ok && p.Size > 0
}

// Run follows the published versions and fetches their images, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	planned := make(chan plan, 1)
	defer close(planned)
	work.Go(func() { // a layer can take hours, and new versions must be pinned meanwhile
		retry, prepared := map[api.ImageObject]time.Time{}, map[[2]string]bool{}
		circumstances := ""
		for p := range planned {
			if now := k.cfg.Nodes.Circumstances(); now != circumstances { // a node that has come may know the parts
				clear(retry)
				circumstances = now
			}
			k.fetchAll(ctx, p, retry)
			prepared = k.prepareAll(ctx, p, prepared)
		}
	})
	for round := range backoff.Rounds(ctx, lookInterval, k.cfg.Replica.Cluster.Changes()) {
		p, hasImages := k.replan()
		if hasImages { // the plan grows as manifests arrive, and failed parts are tried again
			round.Again()
		}
		select {
		case planned <- p:
		default:
		}
	}
	return nil
}

// replan makes the current plan, and reports whether any signed version has images.
func (k *Keeper) replan() (p plan, hasImages bool) {
	k.planning.Lock()
	defer k.planning.Unlock()
	p = k.planner.next()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.plan = p
	return p, len(k.planner.signed.images) > 0
}

// fetchAll fetches the missing parts of a plan. retry holds the time of the next attempt for each part
// that has failed.
func (k *Keeper) fetchAll(ctx context.Context, p plan, retry map[api.ImageObject]time.Time) {
	maps.DeleteFunc(retry, func(_ api.ImageObject, at time.Time) bool { return time.Now().After(at) })
	k.retries.Review(k.cfg.Nodes)
	for o, part := range p.parts {
		if k.cfg.Search.Where(o.SHA256()) == missing.Elsewhere {
			delete(retry, o)
		}
		if _, waits := retry[o]; waits || !k.retries.Due(o.URL()) || ctx.Err() != nil {
			continue
		}
		switch err := k.fetch(ctx, part); {
		case err == nil, ctx.Err() != nil:
			k.retries.Forget(o.URL())
		case api.CodeOf(err) == api.CodeNotFound:
			retry[o] = time.Now().Add(refusedInterval)
		default:
			retry[o] = time.Now().Add(retryInterval)
			k.retries.Failed(o.URL())
			k.cfg.Logger.Warn("part of a published image not fetched", "object", o.URL(), telemetry.KeyError, err)
		}
	}
}

// prepareAll makes deltas between the public layers of a plan: from the images that machines run to the next ones.
// It leaves out the pairs that were prepared before, and returns those that are now.
func (k *Keeper) prepareAll(ctx context.Context, p plan, before map[[2]string]bool) map[[2]string]bool {
	prepared := map[[2]string]bool{}
	for _, images := range p.layers {
		if len(images) < 2 {
			continue
		}
		for i, layer := range images[1] {
			bases := registry.BasesOf(images[1], i, images[:1], nil)
			if len(bases) == 0 || !k.isPublic(bases[0]) || !k.isPublic(layer) || !k.cfg.Mirror.Responsible(layer) || !k.cfg.Mirror.Complete(layer) {
				continue
			}
			pair := [2]string{bases[0].SHA256, layer.SHA256}
			if prepared[pair] = true; !before[pair] {
				k.prepare(ctx, bases[0], layer)
			}
		}
	}
	return prepared
}

func (k *Keeper) isPublic(c api.Content) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, ok := k.public[c.Origins[0]]
	return ok
}

// fetch finds out whether a part is public, and downloads it if this node is responsible for it.
func (k *Keeper) fetch(ctx context.Context, p part) error {
	if k.cfg.Mirror.OnDemand() && !k.cfg.Mirror.Complete(p.Content()) {
		return nil
	}
	known, _ := k.Published(p.Object)
	if !known.Public {
		d, err := k.cfg.Mirror.Describe(ctx, p.Object)
		if err != nil {
			d, err = k.cfg.Mirror.KeptElsewhere(ctx, p.Object, err)
		}
		if err != nil {
			return err
		}
		known.Content = d.Content
		if err := k.NotePublic(p.Object, d.Content); err != nil {
			return err
		}
	}
	if !p.local {
		return nil
	}
	return k.cfg.Mirror.Keep(ctx, known.Content)
}

// NotePublic records a public part, and forgets the parts that are neither needed nor on this node.
func (k *Keeper) NotePublic(o api.ImageObject, c api.Content) error {
	k.noting.Lock()
	defer k.noting.Unlock()
	k.mu.Lock()
	public, pinned := maps.Clone(k.public), k.plan.pinned
	k.mu.Unlock()
	maps.DeleteFunc(public, func(_ string, c api.Content) bool { return !pinned[c.SHA256] && !k.cfg.Mirror.Complete(c) })
	public[o.URL()] = c
	if err := durable.WriteJSON(k.cfg.Replica.Path(publicFile), public); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.public = public
	return nil
}
