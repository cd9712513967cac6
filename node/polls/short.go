package polls

import (
	"bytes"
	"encoding/json"
	"hash/maphash"
	"io"
	"math/rand/v2"
	"net/http"
	"time"
	"unique"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/shortpoll"
	"redflag/node/access"
	"redflag/node/web"
	"redflag/trust/pki"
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

	issuer   unique.Handle[string] // of the agent's certificate
	admitted bool                  // a sealed poll has just passed admit and holdBack
	repeated bool                  // a short poll, which an agent sends only after an answer from this node
	sealed   bool                  // the answer cannot carry news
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
	req := request{
		announces: r.URL.Query().Has(api.QueryAnnounces), instance: r.Header.Get(api.HeaderInstance), number: rand.Uint32(), issuer: issuerOf(r),
	}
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
	resp.Repeat = shortpoll.Name(req.number, lastingHash(resp))
	pl.repeatable.put(id, req, resp)
	return pl.onConnection(r, &req, resp, false), nil
}

// Repeat answers a short poll.
func (pl *Polls) Repeat(r *http.Request) (any, error) {
	id := access.Identity(r.Context()).ID
	name, gauges, err := shortpoll.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	last, p := pl.repeatable.get(id)
	if last == nil || !shortpoll.Names(name, last.number) {
		return web.Kept{Value: web.Terse(nil)}, nil // the whole poll follows at once
	}
	req := *last
	req.issuer, req.admitted = issuerOf(r), p != nil && p.admitted.Swap(false)
	resp, unchanged, err := pl.answerAgain(r, &req, name, gauges)
	if err != nil {
		return nil, err
	}
	if !unchanged {
		pl.repeatable.put(id, req, resp)
	}
	return pl.onConnection(r, &req, resp, unchanged), nil
}

// answerAgain answers a copy of the poll that an agent has named, and reports whether the agent has that answer.
func (pl *Polls) answerAgain(r *http.Request, req *request, name string, gauges shortpoll.Gauges) (_ *api.PollResponse, unchanged bool, _ error) {
	if !req.admitted {
		if err := pl.admit(access.Identity(r.Context()).ID); err != nil {
			return nil, false, err
		}
	}
	req.Readiness, req.Link = gauges.In(req.Readiness), gauges.InLink(req.Link)
	resp, err := pl.answer(r, req)
	if err != nil {
		return nil, false, err
	}
	if resp.Settings != nil && resp.Settings.Version == req.SettingsVersion {
		resp.Settings = nil // version 0, which came with the last answer
	}
	resp.Repeat = shortpoll.Name(req.number, lastingHash(resp))
	return resp, resp.Repeat == name && !shortpoll.HasNews(resp), nil
}

func issuerOf(r *http.Request) unique.Handle[string] {
	return unique.Make(pki.Issuer(r.TLS.PeerCertificates[0]))
}

func (pl *Polls) admit(agentID string) error {
	if err := pl.pace.admit(agentID, pl.replica.PollBudget()); err != nil {
		return err
	}
	pl.gauge.observe(pl.starts.relieves(time.Now()))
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

// onConnection returns the response with an answer, and says what becomes of its connection. An idle agent
// that loses it gets a pass.
func (pl *Polls) onConnection(r *http.Request, req *request, resp *api.PollResponse, unchanged bool) any {
	body := func(suffix string) any {
		if unchanged {
			return web.Terse(append(shortpoll.Unchanged(resp), suffix...))
		}
		resp.Repeat += suffix
		return resp
	}
	busy := len(resp.Commands) > 0 || len(req.Held) > 0 || resp.WantsSeeding
	late := time.Duration(resp.NextPoll) > keepWithin && !resp.WantsSeeding
	switch {
	case !busy && (late || pl.port.Crowded()):
		return web.Last{Value: body(pl.handOver(r, resp))}
	case late:
		return web.Last{Value: body("")}
	case busy && pl.port.Spare():
		return web.Kept{Value: body("")}
	}
	return body("")
}

var hashSeed = maphash.MakeSeed()

// lastingHash identifies the shortpoll.Lasting parts of an answer. It ignores the index, the order of the nodes, their
// round trips and their exact loads: these change all the time, and older ones serve an agent as well.
func lastingHash(resp *api.PollResponse) uint32 {
	sum := maphash.Comparable(hashSeed, resp.StartSpread)
	if resp.CutOff {
		sum++
	}
	sum += uint64(resp.Search) << 2
	if resp.Allowance != nil {
		sum += maphash.Comparable(hashSeed, shortpoll.Coarse(resp.Allowance))
	}
	for _, n := range resp.Nodes {
		n.Load, n.RTT = min(n.Load/overloaded, 1, len(resp.Nodes)-1), 0 // nobody can leave the only node
		sum += maphash.Comparable(hashSeed, n)
	}
	if len(resp.Waiting) > 0 || len(resp.Soak) > 0 {
		b, _ := json.Marshal([]any{resp.Waiting, resp.Soak}) // they have only strings
		sum += maphash.Bytes(hashSeed, b)
	}
	return uint32(sum) // any 32 bits of a hash will do
}

// protocol returns what the agent can do.
func (r *request) protocol() int { return protocol.Of(r.Protocol, r.announces) }
