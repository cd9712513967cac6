package swarms

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/access"
	"redflag/node/web"
	"redflag/p2p"
)

const (
	// maxRange is the maximum size of one requested range in bytes.
	maxRange = 1 << 20
	// rangesPerAgent is the number of ranges that one agent may fetch at the same time.
	rangesPerAgent = 2
	// rangePause is when an agent may try again after this node was too busy.
	rangePause = 2 * time.Second
)

// DataRange serves a byte range of a payload to an agent that gets nothing from the
// swarm. The node's cap applies.
func (t *Tracker) DataRange(r *http.Request) (any, error) {
	a, err := t.servable(r)
	if err != nil {
		return nil, err
	}
	if err := t.checkRegion(r, a.InfoHash); err != nil {
		return nil, err
	}
	from, to, err := parseRange(r.Header.Get("Range"), a.Length)
	if err != nil {
		return nil, err
	}
	most := int(t.replica.Settings().Int(api.SettingNodeRanges))
	leave, ok := t.ranges.enter(access.Identity(r.Context()).ID, most)
	if !ok {
		busy := api.Errorf(api.CodeRateLimited, "node %s is serving the maximum number of payload ranges (%s)", t.replica.ID, api.SettingNodeRanges)
		busy.RetryAfter = api.Duration(rangePause)
		return nil, busy
	}
	web.Limit(r.Context(), t.rateLimits)
	t.payloads.Use(a.InfoHash, time.Now())
	return web.Stream{
		Name: a.Name + "-" + a.Version, Size: to - from,
		Part:  fmt.Sprintf("bytes %d-%d/%d", from, to-1, a.Length),
		Close: func() error { leave(); return nil },
		Write: func(w io.Writer) error { return t.sendRange(w, a.InfoHash, from, to) },
	}, nil
}

// sendBuffer is how many bytes of a range are read at a time.
const sendBuffer = 32 << 10

// sendRange writes a range of a payload. It stops before data that has gone bad on this node's disk.
func (t *Tracker) sendRange(w io.Writer, infoHash string, from, to int64) error {
	b := make([]byte, sendBuffer)
	for ; from < to; from += sendBuffer {
		b = b[:min(sendBuffer, to-from)]
		if err := t.payloads.Swarm.Read(infoHash, from, b); err != nil {
			return err
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return nil
}

// servable returns the payload with the info hash in the request's path, if this node has
// all of it.
func (t *Tracker) servable(r *http.Request) (api.Artifact, error) {
	if a, ok := t.mirror.Shared(r.PathValue("hash")); ok && t.payloads.Swarm.Has(a.InfoHash) {
		return a, nil
	}
	return t.payloads.Servable(r)
}

// Info serves the info dictionary of a payload. Agents of every region may fetch it: it
// is small, and an agent needs it before it can exchange pieces with peers. The agent
// knows its hash, and verifies it.
func (t *Tracker) Info(r *http.Request) (any, error) {
	a, err := t.servable(r)
	if err != nil {
		return nil, err
	}
	b, err := t.payloads.Swarm.Info(a.InfoHash)
	if err != nil {
		return nil, err
	}
	return web.Raw{ContentType: "application/x-bittorrent", Body: b}, nil
}

// Complete says whether this node has all of a payload. Unlike Info, it does not make the node fetch it.
func (t *Tracker) Complete(r *http.Request) (any, error) {
	return t.payloads.Swarm.Has(r.PathValue("hash")), nil
}

// checkRegion returns an error for an agent of another region that is not the WAN
// fetcher of its region.
func (t *Tracker) checkRegion(r *http.Request, hash string) error {
	id := access.Identity(r.Context())
	if t.ServesPeer(r.Context(), p2p.Peer{ID: id.ID, Region: id.Region}, hash) {
		return nil
	}
	return api.Errorf(api.CodeUnavailable, "node %s in region %s does not serve this payload to agent %s in region %s", t.replica.ID, t.replica.Region, id.ID, id.Region).
		WithHint("the agent has to wait for a node or a peer in its own region: only a WAN fetcher may fetch from another region")
}

// parseRange parses the header "bytes=FROM-TO" (RFC 9110). Agents use no other form.
// to is exclusive.
func parseRange(header string, length int64) (from, to int64, err error) {
	var last int64
	n, err := fmt.Sscanf(header, "bytes=%d-%d", &from, &last)
	if err != nil || n != 2 || header != fmt.Sprintf("bytes=%d-%d", from, last) {
		return 0, 0, api.Errorf(api.CodeInvalid, "the header Range %.60q does not have the form bytes=FROM-TO", header)
	}
	if from < 0 || last < from || last >= length || last-from >= maxRange {
		return 0, 0, api.Errorf(api.CodeInvalid, "the range %.60q is not within the %d bytes of the payload, or longer than %d bytes", header, length, maxRange)
	}
	return from, last + 1, nil
}

// ranges counts the payload ranges that this node is serving.
type ranges struct {
	mu    sync.Mutex
	all   int
	agent map[string]int // by agent ID
}

// enter counts a range of an agent until leave is called. ok is false if most ranges
// are being served, or rangesPerAgent to this agent.
func (g *ranges) enter(agent string, most int) (leave func(), ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.all >= most || g.agent[agent] >= rangesPerAgent {
		return nil, false
	}
	if g.agent == nil {
		g.agent = map[string]int{}
	}
	g.all++
	g.agent[agent]++
	return sync.OnceFunc(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.all--
		if g.agent[agent]--; g.agent[agent] == 0 {
			delete(g.agent, agent)
		}
	}), true
}
