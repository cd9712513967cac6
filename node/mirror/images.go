package mirror

import (
	"context"
	"errors"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/node/access"
	"redflag/node/nodes"
	"redflag/trust/pki"
)

// Image describes an object of a container registry to an agent, if the registry gives it to
// everybody. A tag is looked up at the registry each time.
func (m *Mirror) Image(r *http.Request, o api.ImageObject) (any, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	caller := access.Identity(r.Context())
	if !m.callers.Allow(caller.ID, time.Now(), contentsPerMinute, contentBurst) {
		return nil, api.Errorf(api.CodeRateLimited, "%s requests too many contents", caller.ID)
	}
	return m.image(registry.Authorized(r), caller, o) //nolint:contextcheck // derived from the request's context
}

func (m *Mirror) image(ctx context.Context, caller pki.Identity, o api.ImageObject) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, imageWait)
	defer cancel()
	d, err := m.orFromMachines(ctx, caller, o.SHA256(), func(ctx context.Context) (any, error) { return m.grant(ctx, o) })
	if errors.Is(err, errComing) {
		// Agents ask again while there is a RetryAfter.
		again := api.Errorf(api.CodeIndeterminate, "node %s does not have %s yet, and asks the machines for it", m.replica.ID, o.URL())
		again.RetryAfter = api.Duration(requestWait)
		return nil, again
	}
	return d, err
}

// PublishedPart is a manifest or a blob of an image that a published version runs.
type PublishedPart struct {
	api.Content
	// Public says that the registry has served this part publicly.
	Public bool `json:"public"`
}

// grant describes an object if the caller may have it, which the registry decides. If the registry has deleted
// a part of a published version, callers who can read its repository may have it. If the part was public,
// any caller may have it, unless the registry now demands credentials.
func (m *Mirror) grant(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	kept, published := m.published(o)
	wait := describeWait
	if published && kept.Public {
		wait = publishedWait
	}
	asking, cancel := context.WithTimeout(context.WithValue(ctx, registryKey{}, o.Registry), wait)
	defer cancel()
	d, err := m.Describe(asking, o)
	if err == nil || errors.Is(err, registry.ErrRefused) {
		return d, err
	}
	if published && (kept.Public || api.CodeOf(err) == api.CodeNotFound && m.registries.CanRead(asking, o)) {
		return api.ImageDescriptor{Content: kept.Content}, nil
	}
	return m.KeptElsewhere(ctx, o, err)
}

const pathPublicPart = "/v1/mesh/images/public"

// KeptElsewhere describes a public part of a published version as another node claims it to be, after its registry has
// failed with an error. A node that is new has never seen the registry serve the part.
func (m *Mirror) KeptElsewhere(ctx context.Context, o api.ImageObject, failure error) (api.ImageDescriptor, error) {
	if o.SHA256() == "" || !unsupplied(failure) {
		return api.ImageDescriptor{}, failure
	}
	for _, a := range nodes.Ask[PublishedPart](ctx, m.nodes, nodes.Request{Path: pathPublicPart, Body: o, Ahead: true, Quiet: true}) {
		if a.Value.Public && a.Value.SHA256 == o.SHA256() && a.Value.Size > 0 {
			return api.ImageDescriptor{Content: api.Content{SHA256: o.SHA256(), Size: a.Value.Size, Origins: []string{o.URL()}}}, nil
		}
	}
	m.searchAfter(failure, o.SHA256())
	return api.ImageDescriptor{}, failure
}

// MeshPublicPart tells another node about a part of a published version, if that is public.
func (m *Mirror) MeshPublicPart(_ *http.Request, o api.ImageObject) (any, error) {
	if part, published := m.published(o); published && part.Public {
		return part, nil
	}
	return PublishedPart{}, nil
}

// Public describes an object if its registry gives it to everybody, or has done so for a published version.
func (m *Mirror) Public(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	return m.grant(ctx, o)
}

// Allows reports whether this node may fetch from a registry.
func (m *Mirror) Allows(host string) bool { return m.allowed().AllowsHost(host) }

// Describe asks an allowed registry about an object.
func (m *Mirror) Describe(ctx context.Context, o api.ImageObject) (api.ImageDescriptor, error) {
	if !m.Allows(o.Registry) {
		return api.ImageDescriptor{}, api.Errorf(api.CodeDenied, "nodes may not fetch from %s", o.Registry).
			WithHint("allow it: redflag mirror origins --allow %s", o.Registry)
	}
	return m.registries.Head(context.WithValue(ctx, registryKey{}, o.Registry), o)
}

const (
	// imageWait is how long an answer about an object may take. Agents treat a node that needs longer as silent.
	imageWait = 7500 * time.Millisecond
	// describeWait is the part of that for the registry.
	describeWait = 6 * time.Second
	// publishedWait replaces describeWait when the node can do without the registry's answer.
	publishedWait = 1500 * time.Millisecond
)

// checkGrant returns an error if a member requests content that its registry does not serve publicly
// under the name that the member knows. Without this check, a machine could read other machines' private
// images from this mirror. Every node that handles the request checks it, because the first node may
// not know that the content belongs to an image.
func (m *Mirror) checkGrant(ctx context.Context, sha256 string, origins []string) error {
	restricted := false
	if item, ok := m.store.Get(sha256); ok {
		restricted = item.Restricted
	}
	err := error(api.Errorf(api.CodeNotFound, "content %s has no registry that gives it to everybody", sha256))
	for _, origin := range origins[:min(len(origins), api.MaxContentOrigins)] {
		o, ok := api.ImageOrigin(origin)
		if !ok {
			continue
		}
		restricted = true
		if o.SHA256() != sha256 {
			continue
		}
		if _, err = m.grant(ctx, o); err == nil {
			return nil
		}
	}
	if restricted {
		return err
	}
	return nil
}

// registryKey is the context key for the registry on whose behalf a request is sent.
type registryKey struct{}

// registryTransport sends requests for registries that the operators have allowed. A registry
// may name other hosts, which issue tokens or store blobs, but only over https. A public registry may
// only name public hosts, even if the operators have also allowed private ones.
type registryTransport struct {
	http.RoundTripper
	allowed func() api.Origins
}

// RoundTrip implements http.RoundTripper.
func (t registryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" && !t.allowed().Allows(r.URL) {
		return nil, refusal(r.URL)
	}
	out, ok := t.RoundTripper.(*outward)
	registry, _ := r.Context().Value(registryKey{}).(string)
	if ok && registry != "" && api.OriginOf(r.URL) != registry && out.isPublic(r.Context(), registry) {
		return out.public().RoundTrip(r) //nolint:contextcheck // checks in the background outlive the request
	}
	return t.RoundTripper.RoundTrip(r)
}
