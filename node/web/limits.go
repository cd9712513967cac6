package web

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"redflag/api"
)

// Sources keeps a rate limit for each of many sources, such as addresses or agents.
// It stores at most maxSources of them and then forgets those that were idle for
// longest. The zero value is ready, and safe for concurrent use.
type Sources struct {
	mu sync.Mutex
	// When recent has half of maxSources, it replaces earlier. A source moves to recent when it is used.
	recent, earlier map[string]*rate.Limiter
}

const maxSources = 20_000

// of returns the limiter of a source; the caller holds mu.
func (h *Sources) of(name string, now time.Time, perMinute, burst int) *rate.Limiter {
	limit := rate.Limit(float64(perMinute) / 60)
	l := h.recent[name]
	if l == nil {
		if l = h.earlier[name]; l == nil {
			l = rate.NewLimiter(limit, burst)
		}
		if h.recent == nil || len(h.recent) >= maxSources/2 {
			h.recent, h.earlier = make(map[string]*rate.Limiter, len(h.recent)), h.recent
		}
		h.recent[name] = l
	}
	if l.Limit() != limit || l.Burst() != burst { // a setting has changed
		l.SetLimitAt(now, limit)
		l.SetBurstAt(now, burst)
	}
	return l
}

// Allow takes one from a source's rate.
func (h *Sources) Allow(name string, now time.Time, perMinute, burst int) bool {
	return h.AllowN(name, now, 1, perMinute, burst)
}

// AllowN takes n from a source's rate, or nothing if that is not left.
func (h *Sources) AllowN(name string, now time.Time, n, perMinute, burst int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.of(name, now, perMinute, burst).AllowN(now, n)
}

// ShareOf returns how much of a limit for all sources a single one may use: nine
// tenths. All machines of a site can share an address, so that one source may well
// need most of a limit; the rest stays free for the others.
func ShareOf(limit int) int { return max(1, limit/10*9) }

// LiveRate is a rate limit that follows a setting. The zero value is ready, and safe
// for concurrent use.
type LiveRate struct {
	mu    sync.Mutex
	limit *rate.Limiter
}

// Of returns a limiter that allows perSecond events per second. After a change it is a new
// one with a full burst, because a limiter whose burst is raised has to fill up first.
func (l *LiveRate) Of(perSecond int) *rate.Limiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limit == nil || l.limit.Burst() != perSecond {
		l.limit = rate.NewLimiter(rate.Limit(perSecond), perSecond)
	}
	return l.limit
}

// Guesses limits what failed attempts to prove an identity may cost, for each
// address. It must never be asked before the credential has been checked: several
// machines and people can share an address, and a valid credential always passes.
type Guesses struct{ Sources }

const (
	guessesPerMinute = 30
	guessBurst       = 10
)

// Spent reports whether the caller's address has failed too often.
func (g *Guesses) Spent(r *http.Request) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	name := SourceOf(r.RemoteAddr)
	l := cmp.Or(g.recent[name], g.earlier[name])
	return l != nil && l.TokensAt(time.Now()) < 1
}

// Failed counts a failure. It returns nil, or the error with which to answer once
// the caller's address has failed too often.
func (g *Guesses) Failed(r *http.Request) error {
	if g.Allow(SourceOf(r.RemoteAddr), time.Now(), guessesPerMinute, guessBurst) {
		return nil
	}
	return api.Errorf(api.CodeRateLimited, "this token is not valid, and neither were many others from this address").
		WithHint("check the token; a valid one is accepted at any time")
}

// SourceOf returns the part of a remote address (host:port) that identifies its
// owner: the address for IPv4, the /64 network for IPv6, because one machine can use
// every address of its network.
func SourceOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	if ip = ip.Unmap(); ip.Is4() {
		return ip.String()
	}
	network, err := ip.Prefix(64)
	if err != nil {
		return host
	}
	return network.String()
}
