package polls

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"
	"unique"

	"redflag/api"
	"redflag/internal/wire/shortpoll"
	"redflag/node/access"
	"redflag/trust/pki"
)

// errNeedsTLS ends a sealed poll before it leases a command that its answer cannot carry.
var errNeedsTLS = errors.New("a command is due")

// pass stands for the certificate of the connection on which it was handed over.
type pass struct {
	shortpoll.Pass
	holder   pki.Identity
	keyID    string
	issuer   unique.Handle[string]
	expires  time.Time
	used     atomic.Uint32 // the number of the last poll
	admitted atomic.Bool   // that poll has ended with errNeedsTLS
}

func newPass(r *http.Request) *pass {
	cert := r.TLS.PeerCertificates[0]
	now := time.Now()
	return &pass{
		Pass: shortpoll.NewPass(), holder: access.Identity(r.Context()), keyID: pki.CertificateKeyID(cert),
		issuer: issuerOf(r), expires: now.Add(min(shortpoll.PassLife, cert.NotAfter.Sub(now))),
	}
}

// open returns the query of a poll, unless that is forged, replayed or too late.
func (p *pass) open(poll shortpoll.SealedPoll) (string, bool) {
	number, query, ok := p.Open(poll)
	used := p.used.Load()
	return query, ok && time.Now().Before(p.expires) && number > used && p.used.CompareAndSwap(used, number)
}

// Sealed answers a sealed poll from an address. The answer is nil if the agent must poll through TLS: for
// news, and for the reason of any refusal. served is false for a refusal.
func (pl *Polls) Sealed(ctx context.Context, from string, poll shortpoll.SealedPoll) (answer []byte, served bool) {
	began := time.Now()
	p, last := pl.repeatable.ofPass(poll.Pass())
	if p == nil {
		return nil, false
	}
	query, ok := p.open(poll)
	if !ok {
		return nil, false
	}
	name, gauges, err := shortpoll.ParseQuery(query)
	if err != nil || !shortpoll.Names(name, last.number) {
		return nil, false
	}
	if ctx, err = pl.guard.AsHolder(ctx, p.holder, p.keyID); err != nil {
		return nil, false
	}
	req := *last
	req.sealed, req.issuer = true, p.issuer
	resp, unchanged, err := pl.answerAgain((&http.Request{RemoteAddr: from}).WithContext(ctx), &req, name, gauges)
	due := errors.Is(err, errNeedsTLS)
	if p.admitted.Store(due); err != nil || !unchanged {
		return nil, err == nil || due
	}
	pl.observe(routeShort, http.StatusOK, time.Since(began))
	return p.Answer(poll, shortpoll.Unchanged(resp)), true
}

// handOver returns a new pass for the agent of r, as a suffix of its answer, or "" if it would be of no use.
// After news about trust the agent must come through TLS, to show the certificate that it has then.
func (pl *Polls) handOver(r *http.Request, resp *api.PollResponse) string {
	if resp.Trust != nil || time.Duration(resp.NextPoll) >= shortpoll.PassLife {
		return ""
	}
	p := newPass(r)
	pl.repeatable.grant(p)
	return p.Suffix()
}
