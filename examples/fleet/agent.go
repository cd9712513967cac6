package main

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/shortpoll"
	"redflag/trust/pki"
)

const (
	retryBase  = time.Second
	retryLimit = time.Minute
)

// noPayload is the SHA-256 of an empty file: the agents fetch nothing.
const noPayload = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// agent is one light agent. Only one worker uses it at a time.
type agent struct {
	p           *profile
	id          string
	seed        [ed25519.SeedSize]byte // of its key
	certificate []byte                 // of a member, DER
	roots       *x509.CertPool
	session     session
	link        link
	polls       shortpoll.Sender
	scanner     scanner

	due    time.Time
	tries  int           // consecutive failed polls
	spread time.Duration // period over which first polls are spread, as set by the node
	seen   atomic.Int64  // when a poll last succeeded, in Unix nanoseconds; the dispatcher reads it

	trust     api.TrustSeen
	settings  uint64
	index     uint64
	installed []api.Installed
	runs      []job
	outbox    []api.Report
	ended     map[string]bool // IDs of finished commands
	reported  int
}

// job is a command that the agent is running.
type job struct {
	command api.Command
	ends    time.Time
}

// enrol enrols the agent.
func (a *agent) enrol(ctx context.Context, token pki.RegistrationToken, stranger *tls.Config) error {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		return err
	}
	a.seed = [ed25519.SeedSize]byte(key.Seed())
	req := api.EnrolAgentRequest{TokenID: token.ID, Secret: token.Secret, AgentID: a.id, Region: a.p.region, CSR: csr}
	req.Labels = map[string]string{}
	if site := a.link.site(); site != "" {
		req.Labels["site"] = site
	}
	if kind := a.scanner.kind; kind != nil {
		maps.Copy(req.Labels, kind.Labels)
	}
	var resp api.EnrolAgentResponse
	a.link.conf = func() *tls.Config { return stranger }
	if err := a.link.Do(ctx, http.MethodPost, "/v1/enrol/agent", req, &resp); err != nil {
		return fmt.Errorf("enrol %s: %w", a.id, err)
	}
	a.link.close()
	block, _ := pem.Decode(resp.Certificate)
	if block == nil {
		return fmt.Errorf("the certificate of %s is not PEM", a.id)
	}
	a.certificate, a.roots = block.Bytes, a.p.believed.pool(resp.Authorities)
	a.link.conf = a.tls
	return a.reportPackages(ctx)
}

// tls is made for each connection, and the key only where one asks for it: kept,
// they would be much of what an agent takes.
func (a *agent) tls() *tls.Config {
	conf := &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: a.roots, ServerName: pki.NodeServerName, NextProtos: []string{pki.ALPNHTTP},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{a.certificate}, PrivateKey: ed25519.NewKeyFromSeed(a.seed[:])}, nil
		},
	}
	if a.p.resume {
		conf.ClientSessionCache = &a.session
	} else {
		conf.SessionTicketsDisabled = true
	}
	return conf
}

// session is the one TLS session that an agent can resume.
type session struct{ last *tls.ClientSessionState }

func (s *session) Get(string) (*tls.ClientSessionState, bool) { return s.last, s.last != nil }

func (s *session) Put(_ string, next *tls.ClientSessionState) { s.last = next }

// poll polls the node and schedules the next poll.
func (a *agent) poll(ctx context.Context) (seen exchange, err error) {
	a.work(time.Now())
	a.scanIfDue(time.Now())
	req := a.request()
	var resp api.PollResponse
	a.link.seen = exchange{}
	err = a.reportStages(ctx)
	if err == nil {
		err = a.polls.Poll(ctx, &a.link, "/v1/agents/"+a.id+"/poll", req, &resp)
	}
	seen = a.link.seen
	if err == nil && rand.Float64()*100 < a.p.lose {
		err = errLost
	}
	if err != nil {
		a.tries++
		wait := time.Duration(rand.Int64N(int64(min(retryBase<<min(a.tries, 10), retryLimit))))
		a.due = time.Now().Add(max(wait, retryAfter(err)))
		return seen, err
	}
	a.tries = 0
	a.seen.Store(time.Now().UnixNano())
	a.outbox = a.outbox[min(len(a.outbox), len(req.Reports)):] // accepted, or permanently refused
	a.absorb(&resp)
	if len(resp.Rejected) > 0 {
		return seen, resp.Rejected[0].Error
	}
	return seen, nil
}

func (a *agent) request() *api.PollRequest {
	req := &api.PollRequest{
		Protocol: protocol.Current, AgentVersion: "fleet", Activity: api.ActivityIdle, LastIndex: a.index, SettingsVersion: a.settings, Trust: a.trust,
		Installed: a.installed, Reports: a.outbox[:min(len(a.outbox), api.MaxReports)],
		Link: &api.Link{Router: a.link.site(), Meter: a.link.meter.Read()},
	}
	for _, j := range a.runs {
		req.Activity = api.ActivityInstalling
		req.Held = append(req.Held, j.command.ID)
	}
	return req
}

// absorb handles the answer of the node.
func (a *agent) absorb(resp *api.PollResponse) {
	a.index = max(a.index, resp.Index)
	a.spread = time.Duration(resp.StartSpread)
	if resp.Settings != nil {
		a.settings = resp.Settings.Version
	}
	if t := resp.Trust; t != nil {
		a.trust.Authorities = max(a.trust.Authorities, t.AuthoritiesVersion)
		a.trust.Revoked = max(a.trust.Revoked, t.RevokedVersion)
	}
	now := time.Now()
	a.due = now.Add(time.Duration(resp.NextPoll))
	for _, c := range resp.Commands {
		if a.ended[c.ID] {
			continue // the node sent it again because an answer was lost
		}
		if a.ended == nil {
			a.ended = map[string]bool{}
		}
		a.ended[c.ID] = true
		a.runs = append(a.runs, job{c, now.Add(a.p.work)})
		a.report(api.Report{CommandID: c.ID, State: api.StateRunning})
	}
	if len(a.runs) > 0 {
		a.due = minTime(a.due, a.runs[0].ends)
	}
	if len(a.outbox) > 0 {
		a.due = now.Add(200 * time.Millisecond)
	}
}

// restart discards the agent's in-memory state and schedules its first poll.
func (a *agent) restart(now time.Time) {
	a.link.close()
	a.session, a.polls, a.tries, a.index = session{}, shortpoll.Sender{}, 0, 0
	a.due = now.Add(rand.N(a.spread + 1))
}

// work finishes the commands whose duration is over.
func (a *agent) work(now time.Time) {
	for len(a.runs) > 0 && !now.Before(a.runs[0].ends) {
		done := a.runs[0].command
		id := done.ID
		a.runs = a.runs[1:]
		if rand.Float64()*100 < a.p.fail {
			failure := &api.Failure{Class: api.ErrorInstall, Message: "the fleet was told to fail"}
			a.report(api.Report{CommandID: id, State: api.StateFailed, Failure: failure})
			continue
		}
		a.install(&done)
		result := api.Report{CommandID: id, State: api.StateSucceeded}
		if done.Kind == api.KindScan {
			result.Inventory = a.scanner.orderedScan(now)
		}
		a.report(result)
	}
}

// install notes the version that a command has installed. Without it the node would create a
// follow-up, because the agent lacks its assigned version.
func (a *agent) install(c *api.Command) {
	if c.Kind != api.KindInstall {
		return
	}
	a.installed = slices.DeleteFunc(a.installed, func(in api.Installed) bool { return in.Name == c.Artifact })
	a.installed = append(a.installed, api.Installed{Name: c.Artifact, Version: c.Version, SHA256: noPayload})
}

// report gives a report its ID and time, and keeps it for the next poll.
func (a *agent) report(r api.Report) {
	a.reported++
	r.ID = fmt.Sprintf("%s-%d", a.id, a.reported)
	r.At = time.Now().UTC()
	a.outbox = append(a.outbox, r)
}

func minTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// loopback reports whether a node is on this machine, by its IPv4 address.
func loopback(node string) bool {
	host, _, _ := net.SplitHostPort(node)
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback() && ip.To4() != nil
}

// localAddr spreads the agents of a loopback test over 127.0.0.0/8: one
// address has too few ports for them.
func localAddr(i int) net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, byte(1+i>>16), byte(i>>8), byte(i))}
}
