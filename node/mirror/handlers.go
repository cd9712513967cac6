package mirror

import (
	"context"
	"errors"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/node/access"
	"redflag/node/missing"
	"redflag/p2p/contentstore"
	"redflag/trust/pki"
)

const (
	// requestWait is how long a node holds a request for content that it is fetching.
	requestWait = 3 * time.Second
	// An agent may send contentsPerMinute requests on average, and contentBurst at once: an
	// upgrade to the next release of a distribution has some thousand packages, and a
	// request is repeated every requestWait while the node fetches the content.
	contentsPerMinute = 1200
	contentBurst      = 3000
	// One agent may cause a node to fetch a quarter of the node's quota at once, and the same
	// amount on each day. Otherwise it could displace the packages of all others.
	shareOfQuota  = 4
	minutesPerDay = 24 * 60
)

// Request makes content available to an agent that this node serves, or to another node. It answers
// when the content is ready, or after requestWait with the progress.
func (m *Mirror) Request(r *http.Request, req contentstore.Request) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	caller := access.Identity(r.Context())
	m.counters.requests.Add(1)
	answer := func(ctx context.Context) (any, error) { return m.request(ctx, caller, req) }
	state, err := m.orFromMachines(registry.Authorized(r), caller, req.SHA256, answer) //nolint:contextcheck // derived from the request's context
	if errors.Is(err, errComing) {
		return comingState(), nil
	}
	return state, err
}

func (m *Mirror) request(ctx context.Context, caller pki.Identity, req contentstore.Request) (any, error) {
	c := req.Content
	if req.StateOnly && !m.Complete(c) {
		var state api.ContentState
		if err := m.Relay(ctx, c.SHA256, contentstore.PathContents, req, &state); !errors.Is(err, ErrNoSupplier) {
			return state, err
		}
	}
	if err := m.checkGrant(ctx, c.SHA256, c.Origins); err != nil {
		return nil, err
	}
	if state, ok := m.fetches.State(c); ok && (caller.Role == pki.RoleNode || m.nodes.Serves(caller.Region)) {
		m.counters.hits.Add(1)
		return state, nil
	}
	if err := m.mayFetch(caller, c); err != nil {
		return nil, err
	}
	return m.obtain(context.WithValue(ctx, inRegionKey{}, req.InRegion), c)
}

// inRegionKey is the context key for contentstore.Request.InRegion.
type inRegionKey struct{}

// mayFetch returns an error unless a caller may make this node fetch content, and charges the caller for it.
func (m *Mirror) mayFetch(caller pki.Identity, c api.Content) error {
	if !m.nodes.Serves(caller.Region) {
		return api.Errorf(api.CodeUnavailable, "node %s in region %s does not fetch content for region %s", m.replica.ID, m.replica.Region, caller.Region).
			WithHint("fetch it from its upstream repository")
	}
	if !m.callers.Allow(caller.ID, time.Now(), contentsPerMinute, contentBurst) {
		return api.Errorf(api.CodeRateLimited, "%s requests too many contents", caller.ID)
	}
	if err := m.checkOrigins(c); err != nil {
		return err
	}
	fetchesAnew := !m.fetches.Runs(c.SHA256) && m.search.Where(c.SHA256) != missing.Nowhere
	if caller.Role != pki.RoleNode && fetchesAnew {
		share := int(m.replica.Settings().Bytes(api.SettingNodeMirror) / shareOfQuota)
		if !m.volumes.AllowN(caller.ID, time.Now(), int(c.Size), share/minutesPerDay, share) {
			return api.Errorf(api.CodeRateLimited, "%s has caused node %s to fetch its share of %s for today", caller.ID, m.replica.ID, api.Bytes(share)).
				WithHint("the machine fetches it by itself; to raise the share, raise the setting %s", api.SettingNodeMirror)
		}
	}
	return nil
}

// KeepFor is Keep on behalf of the caller of a request, within the limits of Request. ctx has the caller's
// identity and authorization. The caller must check Granted before it discloses anything of the content.
func (m *Mirror) KeepFor(ctx context.Context, c api.Content) error {
	if m.Complete(c) {
		return nil
	}
	if err := m.mayFetch(access.Identity(ctx), c); err != nil {
		return err
	}
	return m.Keep(ctx, c)
}

// LatestFor is Latest on behalf of the caller of a request, within the limits of Request. c has the URL and the size
// of the file.
func (m *Mirror) LatestFor(ctx context.Context, c api.Content) (api.Content, error) {
	if err := m.mayFetch(access.Identity(ctx), c); err != nil {
		return c, err
	}
	return m.fromURL(ctx, c.Origins[0], c.Size, func(int64, int64) {})
}

// Granted returns an error if content is part of an image that the caller of a request may not have.
func (m *Mirror) Granted(ctx context.Context, c api.Content) error {
	return m.checkGrant(ctx, c.SHA256, c.Origins)
}

// obtain fetches content for a caller, who may join another caller's fetch. The store knows only
// afterwards whether the content was fetched for an image.
func (m *Mirror) obtain(ctx context.Context, c api.Content) (any, error) {
	state, err := m.fetches.Obtain(ctx, c, requestWait)
	if err == nil && state.Ready && !c.Restricted() {
		err = m.checkGrant(ctx, c.SHA256, c.Origins)
	}
	if err != nil {
		return nil, err
	}
	if !state.Ready && m.payloads.BehindThinLink() {
		state.Progress += m.rateLimits.Blocks()
	}
	return state, nil
}

// Has tells another node whether this node has a complete file. It does not name the torrent,
// because the other node could use the torrent to get a private layer from the swarm.
func (m *Mirror) Has(r *http.Request) (any, error) {
	item, ok := m.store.Get(r.PathValue("sha256"))
	return api.ContentState{Ready: ok && m.store.Ready(item)}, nil
}

// Here tells an agent whether this node has a complete file. It does not make the node fetch it.
func (m *Mirror) Here(r *http.Request) (any, error) { return m.has(r.PathValue("sha256")), nil }

// Report takes the counts of an agent since its last report.
func (m *Mirror) Report(_ *http.Request, u api.MirrorUsage) (any, error) {
	counts := []int64{u.Contents, u.FromPeers, u.FromNodes, u.Refused, u.Rebuilt, u.Saved}
	for _, n := range u.NoDelta.All() {
		counts = append(counts, *n)
	}
	for _, n := range counts {
		if n < 0 || n > maxReported {
			return nil, api.Errorf(api.CodeInvalid, "the count %d is out of range", n)
		}
	}
	m.counters.agents(u)
	return nil, nil
}

// maxReported bounds a count of one report, in bytes or contents.
const maxReported = 1 << 43
