package polls

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/shortpoll"
	"redflag/node/access"
	"redflag/node/web"
)

const (
	// keepWithin is the longest time until the next poll for which a connection stays open. A resumed
	// session costs less than keep-alives for longer than that, and most routers have forgotten it by then.
	keepWithin = 6 * time.Minute
	// overloaded is the load, in percent, from which agents leave a node.
	overloaded = 100
)

// request is a poll, in whichever form it came.
type request struct {
	api.PollRequest
	announces bool   // see api.QueryAnnounces
	instance  string // see api.HeaderInstance
	number    uint32 // tells it from other polls of its agent
}

// repeatable has the last whole poll of each agent. The zero value is ready, and safe for concurrent use.
type repeatable struct {
	mu sync.Mutex
	by map[string]*request // the values must not be changed, only replaced
}

func (r *repeatable) get(agentID string) *request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.by[agentID]
}

// put remembers a poll whose agent now gets the answer resp.
func (r *repeatable) put(agentID string, req request, resp *api.PollResponse) {
	req.PollRequest = shortpoll.Repeatable(&req.PollRequest)
	req.LastIndex = resp.Index
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.by == nil {
		r.by = map[string]*request{}
	}
	r.by[agentID] = &req
}

func (r *repeatable) sweep(polls func(agentID string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.by, func(id string, _ *request) bool { return !polls(id) })
}

// Poll answers a whole poll.
func (pl *Polls) Poll(r *http.Request) (any, error) {
	id := access.Identity(r.Context()).ID
	if r.PathValue("id") != id {
		return nil, api.Errorf(api.CodeDenied, "agent %s may not poll for %s", id, r.PathValue("id"))
	}
	if err := pl.admit(id); err != nil {
		return nil, err
	}
	req := request{announces: r.URL.Query().Has(api.QueryAnnounces), instance: r.Header.Get(api.HeaderInstance), number: rand.Uint32()}
	if err := pl.unpack(r, id); err != nil {
		return nil, err
	}
	if err := web.Body(r, &req.PollRequest); err != nil {
		return nil, err
	}
	if err := checkPoll(id, &req.PollRequest); err != nil {
		return nil, err
	}
	resp, err := pl.answer(r, &req)
	if err != nil {
		return nil, err
	}
	if pl.replica.State().Level() >= state.LevelQuiet { // until then, agents must announce: earlier nodes do not ask for seeders
		resp.Repeat = shortpoll.Name(req.number, lastingHash(resp))
		pl.repeatable.put(id, req, resp)
	}
	return pl.onConnection(resp, &req, resp), nil
}

// Repeat answers a short poll.
func (pl *Polls) Repeat(r *http.Request) (any, error) {
	id := access.Identity(r.Context()).ID
	name, gauges, err := shortpoll.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	last := pl.repeatable.get(id)
	if last == nil || !shortpoll.Names(name, last.number) {
		return web.Kept{Value: web.Terse(nil)}, nil // the whole poll follows at once
	}
	if err := pl.admit(id); err != nil {
		return nil, err
	}
	req := *last
	req.Readiness = gauges.In(req.Readiness)
	resp, err := pl.answer(r, &req)
	if err != nil {
		return nil, err
	}
	if resp.Settings != nil && resp.Settings.Version == req.SettingsVersion {
		resp.Settings = nil // version 0, which came with the last answer
	}
	if resp.Repeat = shortpoll.Name(req.number, lastingHash(resp)); resp.Repeat == name && !shortpoll.HasNews(resp) {
		return pl.onConnection(web.Terse(shortpoll.Unchanged(resp)), &req, resp), nil
	}
	pl.repeatable.put(id, req, resp)
	return pl.onConnection(resp, &req, resp), nil
}

func (pl *Polls) admit(agentID string) error {
	if err := pl.pace.admit(agentID, pl.replica.PollBudget()); err != nil {
		return err
	}
	pl.gauge.observe()
	return nil
}

// unpack replaces the body of a packed poll by its JSON.
func (pl *Polls) unpack(r *http.Request, agentID string) error {
	if r.Header.Get("Content-Type") != shortpoll.Packed {
		return nil
	}
	var dictionary []byte
	if digest := r.URL.Query().Get(shortpoll.QueryScan); digest != "" {
		scan, _ := pl.replica.State().Inventory(agentID)
		if dictionary = shortpoll.Dictionary(scan); shortpoll.Digest(dictionary) != digest {
			return api.Errorf(api.CodeStale, "node %s has another scan of agent %s", pl.replica.ID, agentID).WithHint("send the whole scan")
		}
	}
	packed, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	poll, err := shortpoll.Unpack(packed, dictionary, web.MaxPollBody)
	r.Body = io.NopCloser(bytes.NewReader(poll))
	return err
}

// onConnection says with the response out what becomes of its connection.
func (pl *Polls) onConnection(out any, req *request, resp *api.PollResponse) any {
	working := len(resp.Commands) > 0 || len(req.Held) > 0
	switch {
	case time.Duration(resp.NextPoll) > keepWithin && !resp.WantsSeeding:
		return web.Last{Value: out}
	case (working || resp.WantsSeeding) && pl.spare():
		return web.Kept{Value: out}
	}
	return out
}

var hashSeed = maphash.MakeSeed()

// lastingHash identifies the shortpoll.Lasting parts of an answer. It ignores the index, the order of the nodes, their
// round trips and their exact loads: these change all the time, and older ones serve an agent as well.
func lastingHash(resp *api.PollResponse) uint32 {
	sum := maphash.Comparable(hashSeed, resp.StartSpread)
	if resp.CutOff {
		sum++
	}
	for _, n := range resp.Nodes {
		n.Load, n.RTT = min(n.Load/overloaded, 1), 0
		sum += maphash.Comparable(hashSeed, n)
	}
	if len(resp.Waiting) > 0 || len(resp.Soak) > 0 {
		b, _ := json.Marshal([]any{resp.Waiting, resp.Soak}) // they have only strings
		sum += maphash.Bytes(hashSeed, b)
	}
	return uint32(sum) // any 32 bits of a hash will do
}
