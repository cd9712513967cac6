package shortpoll

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Client sends requests to one node. All methods but Plain are those of api.Client.
type Client interface {
	Server() string
	Do(ctx context.Context, method, path string, in, out any) error
	Exchange(ctx context.Context, path, contentType string, body []byte, limit int64) ([]byte, error)
	Raw(ctx context.Context, path string, limit int64) ([]byte, error)
	// Plain opens a connection to the node without TLS.
	Plain(ctx context.Context) (net.Conn, error)
}

// Sender sends the polls of one agent, each in the shortest form that its node understands. The zero value is
// ready. It is for one goroutine.
type Sender struct {
	server string // has answered last, and knows short polls; empty if the next poll must be plain JSON

	answer api.PollResponse // the Lasting parts of the last answer
	poll   digest           // of the poll that answer.Repeat names
	swarms []digest         // of the reports about swarms that came with that poll
	meter  api.LinkMeter    // as the node has it
	scan   []byte           // the Dictionary of the last scan that a node has accepted

	pass     *Pass // came with the last answer through TLS; may be nil
	passEnds time.Time
	sealed   uint32 // the number of the last sealed poll
	cutOff   int    // sealed polls in a row that got no answer
	sealFrom time.Time
}

// PassLife is how long an agent and a node trust a pass, without showing their certificates again.
const PassLife = 24 * time.Hour

const (
	// sealedPatience is how long a sealed poll waits for its answer, beyond twice the time for connecting.
	sealedPatience = 5 * time.Second
	// A firewall may let only TLS through. After maxCutOff sealed polls without an answer, none is sent for sealPause.
	maxCutOff = 2
	sealPause = time.Hour
)

type digest [sha256.Size]byte

func digestOf(v any) digest {
	b, _ := json.Marshal(v) // if that fails, so does the whole poll, and nothing is repeated
	return sha256.Sum256(b)
}

// errUnknownPoll says that the node no longer remembers the poll.
var errUnknownPoll = errors.New("the node needs the whole poll")

// Poll sends req, and fills resp. path is the route of a whole poll.
func (s *Sender) Poll(ctx context.Context, c Client, path string, req *api.PollRequest, resp *api.PollResponse) error {
	same := Repeatable(req)
	same.LastIndex, same.Readiness = 0, Gauges{}.In(req.Readiness) // the node knows the index that it has sent
	poll, swarms := digestOf(same), make([]digest, len(req.Swarms))
	for i := range req.Swarms {
		swarms[i] = digestOf(&req.Swarms[i])
	}
	known, err := s.server == c.Server(), errUnknownPoll
	if known && poll == s.poll && !s.hasNews(req, swarms) {
		short := query(s.answer.Repeat, s.gauges(req))
		if answered, err := s.repeatSealed(ctx, c, short, resp); answered || err != nil {
			return err
		}
		err = s.repeat(ctx, c, short, resp)
	}
	if errors.Is(err, errUnknownPoll) && req.Link != nil { // after a failure the next poll is whole too
		s.meter = req.Link.Meter
	}
	if known && errors.Is(err, errUnknownPoll) {
		err = s.sendPacked(ctx, c, path, req, resp)
	}
	if code := api.CodeOf(err); !known || code == api.CodeInvalid || code == api.CodeNotFound { // a node may have been downgraded
		*resp = api.PollResponse{}
		err = c.Do(ctx, http.MethodPost, path, req, resp)
	}
	if err != nil {
		s.poll, s.pass = digest{}, nil
		s.cutOff, s.sealFrom = 0, time.Time{} // TLS fails too, so no firewall tells them apart
		if code := api.CodeOf(err); code == api.CodeBehind || code == api.CodeDenied {
			s.server = "" // a restored node reads from plain polls who it does not know
		}
		return err
	}
	resp.Repeat, s.pass = cutPass(resp.Repeat)
	s.passEnds = time.Now().Add(PassLife).Round(0) // by the wall clock, which runs on while a laptop sleeps
	s.server, s.answer, s.poll, s.swarms = "", Lasting(resp), poll, swarms
	if validName(resp.Repeat) {
		s.server = c.Server()
	}
	for _, r := range req.Reports {
		if r.Inventory != nil && !r.Inventory.Unknown() && slices.Contains(resp.Accepted, r.ID) {
			s.scan = Dictionary(r.Inventory)
		}
	}
	return nil
}

// hasNews reports whether a poll has parts that Repeatable leaves out, and that the node does not have. A
// download reports on its swarm even if it stands still.
func (s *Sender) hasNews(req *api.PollRequest, swarms []digest) bool {
	return len(req.Reports) > 0 || len(req.Incidents) > 0 || len(req.Trust.CSR) > 0 || req.Activity == api.ActivityDownloading ||
		(req.Seeding != nil && req.Seeding.InfoHashes != nil) || s.hasDownloaded(req.Link) ||
		slices.ContainsFunc(swarms, func(d digest) bool { return !slices.Contains(s.swarms, d) })
}

// repeatSealed sends a sealed poll if there is a pass. An error says that the node cannot be reached.
func (s *Sender) repeatSealed(ctx context.Context, c Client, query string, resp *api.PollResponse) (answered bool, _ error) {
	began := time.Now()
	if s.pass == nil || began.After(s.passEnds) || began.Before(s.sealFrom) {
		return false, nil
	}
	conn, err := c.Plain(ctx)
	if err != nil {
		s.pass = nil // TLS explains the next failure better
		return false, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	patience := sealedPatience + 2*time.Since(began)
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/3) // TLS needs two round trips more
	}
	_ = conn.SetDeadline(time.Now().Add(patience))
	s.sealed++
	poll := s.pass.sealPoll(s.sealed, query)
	var answer []byte
	if err = WriteFrame(conn, poll); err == nil {
		answer, err = ReadFrame(conn)
	}
	if err != nil {
		if s.cutOff++; s.cutOff >= maxCutOff {
			s.sealFrom = time.Now().Add(sealPause)
		}
		return false, nil
	}
	s.cutOff = 0
	unchanged, err := s.pass.aead().Open(nil, nil, answer, poll) // a refusal fails too
	*resp = s.answer
	return err == nil && parseUnchanged(string(unchanged), resp) == nil, nil
}

func (s *Sender) repeat(ctx context.Context, c Client, query string, resp *api.PollResponse) error {
	b, err := c.Raw(ctx, Path+"?"+query, api.MaxBody)
	switch {
	case err != nil:
		return err
	case len(b) == 0:
		return errUnknownPoll
	case b[0] == '{':
		return decode(b, resp)
	}
	*resp = s.answer
	unchanged, pass := cutPass(string(b))
	if pass != nil {
		resp.Repeat += pass.Suffix() // as in a whole answer
	}
	return parseUnchanged(unchanged, resp)
}

func (s *Sender) sendPacked(ctx context.Context, c Client, path string, req *api.PollRequest, resp *api.PollResponse) error {
	plain, err := json.Marshal(req)
	if err != nil {
		return err
	}
	body, contentType, to := plain, "application/json", path
	var dictionary []byte
	if len(plain) > packAbove {
		if len(s.scan) > 0 && slices.ContainsFunc(req.Reports, func(r api.Report) bool { return r.Inventory != nil }) {
			dictionary, to = s.scan, withQuery(path, QueryScan+"="+Digest(s.scan))
		}
		if body, err = pack(plain, dictionary); err != nil {
			return err
		}
		contentType = Packed
	}
	b, err := c.Exchange(ctx, to, contentType, body, api.MaxBody)
	if dictionary != nil && api.CodeOf(err) == api.CodeStale { // the node has another scan
		s.scan = nil
		return s.sendPacked(ctx, c, path, req, resp)
	}
	if err != nil {
		return err
	}
	return decode(b, resp)
}

func withQuery(path, parameter string) string {
	if strings.Contains(path, "?") {
		return path + "&" + parameter
	}
	return path + "?" + parameter
}

func decode(b []byte, resp *api.PollResponse) error {
	*resp = api.PollResponse{}
	if err := json.Unmarshal(b, resp); err != nil {
		return api.Errorf(api.CodeIndeterminate, "decode answer: %v", err)
	}
	return nil
}
