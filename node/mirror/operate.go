package mirror

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
	"redflag/p2p/contentstore"
	"redflag/regions/gossip"
)

// Origins returns the hosts from which machines install packages and pull images, as their last scans have
// found them, and whether the nodes may fetch from them. The most used host comes first.
func (m *Mirror) Origins(*http.Request) (any, error) {
	state := m.replica.State()
	found, allowed := map[string]*api.OriginUse{}, map[string]api.Origins{}
	state.EachInventory(func(id string, inv *api.Inventory) {
		hosts := append(slices.Clone(inv.Sources), registriesOf(inv)...)
		if len(hosts) == 0 {
			return
		}
		agent, ok := state.Agent(id)
		if !ok {
			return
		}
		if _, ok := allowed[agent.Region]; !ok {
			allowed[agent.Region] = originsOf(state.SettingsFor(api.SettingsTarget{Region: agent.Region}))
		}
		for _, host := range hosts {
			use := found[host]
			if use == nil {
				use = &api.OriginUse{Host: host, Allowed: true}
				found[host] = use
			}
			use.Agents++
			use.Allowed = use.Allowed && allowed[agent.Region].AllowsHost(host)
			if !slices.Contains(use.Regions, agent.Region) {
				use.Regions = append(use.Regions, agent.Region)
			}
		}
	})
	out := []api.OriginUse{}
	for _, use := range found {
		slices.Sort(use.Regions)
		out = append(out, *use)
	}
	slices.SortFunc(out, func(a, b api.OriginUse) int {
		return cmp.Or(cmp.Compare(b.Agents, a.Agents), cmp.Compare(a.Host, b.Host))
	})
	return out, nil
}

// warming is a fetch that an operator has requested by URL.
type warming struct {
	state    api.MirrorFetch
	err      error
	finished time.Time // zero while it runs
}

const (
	// warmTTL is how long the result of an operator's fetch is remembered.
	warmTTL = 10 * time.Minute
	// maxWarming bounds the number of URLs that are fetched or remembered.
	maxWarming = 256
)

// Fetch fetches a URL for a region. It returns the state of that after a short wait: the
// operator repeats the request until the file is ready.
func (m *Mirror) Fetch(r *http.Request, req api.MirrorFetchRequest) (any, error) {
	if u, err := url.Parse(req.URL); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, api.Errorf(api.CodeInvalid, "%.200q is not a URL of a file", secreturl.Redact(req.URL)).WithHint("write http://HOST/PATH or https://HOST/PATH")
	}
	if req.Region == "" || req.Region == m.replica.Region {
		return m.warm(r.Context(), req.URL)
	}
	alive := m.nodes.AliveByID()
	i := slices.IndexFunc(alive, func(n gossip.Member) bool { return n.Region == req.Region })
	if i < 0 {
		return nil, api.Errorf(api.CodeUnavailable, "region %q has no living node", req.Region).WithHint("list the regions: redflag regions")
	}
	var state api.MirrorFetch
	err := nodes.Client(m.rateLimited, alive[i].MeshAddr).Do(r.Context(), http.MethodPost, "/v1/mesh/mirror/fetch", req, &state)
	return state, err
}

func (m *Mirror) warm(ctx context.Context, address string) (any, error) {
	m.mu.Lock()
	w := m.warming[address]
	if w != nil && !w.finished.IsZero() && (w.err != nil || time.Since(w.finished) > warmTTL || !m.has(w.state.SHA256)) {
		delete(m.warming, address) // an error is reported once
		if w.err != nil {
			m.mu.Unlock()
			return nil, w.err
		}
		w = nil
	}
	if w == nil {
		for old, o := range m.warming {
			if !o.finished.IsZero() && time.Since(o.finished) > warmTTL {
				delete(m.warming, old)
			}
		}
		if len(m.warming) >= maxWarming || m.ctx.Err() != nil {
			m.mu.Unlock()
			return nil, api.Errorf(api.CodeRateLimited, "node %s is fetching the maximum number of files", m.replica.ID)
		}
		w = &warming{state: api.MirrorFetch{Node: m.replica.ID}}
		m.warming[address] = w
		work, cancel := context.WithCancel(context.WithoutCancel(ctx)) // it keeps the correlation ID
		stop := context.AfterFunc(m.ctx, cancel)                       //nolint:contextcheck // the work outlives the request, not the node
		m.work.Go(func() {
			defer cancel()
			defer stop()
			c, err := m.fromURL(work, address, 0, func(size, done int64) {
				m.mu.Lock()
				defer m.mu.Unlock()
				w.state.Size, w.state.Done = size, done
			})
			if err != nil {
				telemetry.For(work, m.log).Warn("file not fetched", "url", secreturl.Redact(address), telemetry.KeyError, err)
			} else {
				telemetry.For(work, m.log).Info("file fetched", "url", secreturl.Redact(address), "sha256", c.SHA256, "bytes", c.Size)
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			w.err, w.finished = err, time.Now()
			w.state.Ready, w.state.SHA256, w.state.Size, w.state.Done = err == nil, c.SHA256, c.Size, c.Size
		})
	}
	defer m.mu.Unlock()
	return w.state, nil
}

// has reports whether all of a file is here.
func (m *Mirror) has(sha256 string) bool {
	item, ok := m.store.Get(sha256)
	return ok && m.store.Ready(item)
}

// Verify starts to read all contents of every living node, unless that is running. It
// returns the state: the operator repeats the request with GET until all have finished.
func (m *Mirror) Verify(r *http.Request) (any, error) {
	return m.checks(r, nodes.Request{Path: "/v1/mesh/mirror/check", Body: struct{}{}}, m.startCheck())
}

// Checks returns the state of the verifications that Verify has started.
func (m *Mirror) Checks(r *http.Request) (any, error) {
	return m.checks(r, nodes.Request{Path: "/v1/mesh/mirror/check"}, m.checkState())
}

func (m *Mirror) checks(r *http.Request, others nodes.Request, own api.MirrorCheck) (any, error) {
	all := []api.MirrorCheck{own}
	for _, a := range nodes.Ask[api.MirrorCheck](r.Context(), m.nodes, others) {
		all = append(all, a.Value)
	}
	slices.SortFunc(all, func(a, b api.MirrorCheck) int { return cmp.Compare(a.Node, b.Node) })
	return all, nil
}

// MeshCheck starts a verification of this node with POST, and returns its state.
func (m *Mirror) MeshCheck(r *http.Request) (any, error) {
	if r.Method == http.MethodPost {
		return m.startCheck(), nil
	}
	return m.checkState(), nil
}

func (m *Mirror) checkState() api.MirrorCheck {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := m.check
	out.Node, out.Damaged = m.replica.ID, append([]string{}, m.check.Damaged...)
	return out
}

func (m *Mirror) startCheck() api.MirrorCheck {
	m.mu.Lock()
	if !m.check.Running && m.ctx.Err() == nil {
		m.check = api.MirrorCheck{Running: true, Contents: len(m.store.Items()), Started: time.Now().UTC()}
		m.work.Go(func() {
			_ = m.store.Verify(m.ctx, func(item contentstore.Item, err error) { // stops when the node stops
				m.mu.Lock()
				defer m.mu.Unlock()
				m.check.Checked++
				if err != nil {
					m.check.Damaged = append(m.check.Damaged, item.SHA256)
				}
			})
			m.mu.Lock()
			defer m.mu.Unlock()
			m.check.Running = false
		})
	}
	m.mu.Unlock()
	return m.checkState()
}
