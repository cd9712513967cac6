package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/net/outbound"
	"redflag/trust/pki"
)

const (
	// maxOpinions is the number of nodes that are tried before a change of trust, and
	// opinionTimeout the time that each of them has.
	maxOpinions    = 5
	opinionTimeout = 5 * time.Second
	// enoughAgainst is how many nodes outweigh the one that has sent a change. With a
	// single other node, nobody can say which of the two lies.
	enoughAgainst = 2
	maxFallback   = 2 << 20 // bytes of the file
)

// fallback is the trust before a change that no second node has confirmed. One stolen node
// can send a change that cuts the agent off from all others; then the agent returns to this.
type fallback struct {
	Certificate []byte      `json:"certificate"`
	Authorities []byte      `json:"authorities"`
	Revoked     revocations `json:"revoked"`
	From        string      `json:"from"` // ID of the node that sent the change
}

func (m *Membership) fallbackPath() string { return filepath.Join(m.dir, "previous.json") }

// loadFallback reads the file. A damaged one counts as missing.
func (m *Membership) loadFallback() error {
	b, err := durable.ReadFile(m.fallbackPath(), maxFallback)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read previous trust: %w", err)
	}
	f := &fallback{}
	if json.Unmarshal(b, f) == nil {
		m.fallback = f
	}
	return nil
}

// keepFallback stores the present trust before a change from a node, unless an earlier
// change is not confirmed either.
func (m *Membership) keepFallback(from string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fallback != nil {
		return nil
	}
	f := &fallback{Certificate: m.creds.CertificatePEM(), Authorities: m.creds.Authorities(), Revoked: m.revoked, From: from}
	if err := durable.WriteJSON(m.fallbackPath(), f); err != nil {
		return fmt.Errorf("write previous trust: %w", err)
	}
	m.fallback = f
	return nil
}

func (m *Membership) dropFallback() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fallback = nil
	if err := os.Remove(m.fallbackPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// secondOpinion tries a change on other nodes. It returns an error if the change would cut
// the agent off from all of them, and confirmed if one of them can still be reached.
func (m *Membership) secondOpinion(ctx context.Context, next *pki.Credentials, others []api.NodeAddr) (confirmed bool, err error) {
	if m.reachable(ctx, next, others) > 0 {
		return true, nil
	}
	if lost := m.reachable(ctx, m.creds, others); lost >= enoughAgainst {
		return false, fmt.Errorf("the change would cut this agent off from %d other nodes, and from all that it can reach", lost)
	}
	return false, nil
}

// GoBack undoes a change of trust that no second node has confirmed, if that makes other
// nodes reachable again. Without an answer from any node, one such node is enough. GoBack
// reports whether it has changed the credentials, so that the caller can reconnect.
func (m *Membership) GoBack(ctx context.Context, known []api.NodeAddr, answered bool) (reconnect bool, err error) {
	m.mu.Lock()
	f := m.fallback
	m.mu.Unlock()
	if f == nil {
		return false, nil
	}
	others := slices.DeleteFunc(slices.Clone(known), func(n api.NodeAddr) bool { return n.ID == f.From })
	if m.reachable(ctx, m.creds, others) > 0 {
		return false, m.dropFallback()
	}
	before, err := m.creds.Trial(f.Certificate, f.Authorities)
	if err != nil {
		return false, err
	}
	before.SetRevoked(f.Revoked.contains)
	enough := 1
	if answered {
		enough = enoughAgainst
	}
	if m.reachable(ctx, before, others) < enough {
		return false, nil
	}
	if err := m.saveRevoked(f.Revoked); err != nil {
		return false, err
	}
	if err := m.creds.Renew(f.Certificate, f.Authorities); err != nil {
		return false, err
	}
	m.mu.Lock()
	m.authorities = 0 // requests the bundle again
	m.mu.Unlock()
	m.log.Warn("a change of trust is undone: it had cut this agent off from the other nodes", "from", f.From)
	m.AddIncident(api.Incident{Class: "trust", Node: f.From, Detail: "a change of trust had cut this agent off from the other nodes, and is undone"})
	return true, m.dropFallback()
}

// reachable returns how many of the first maxOpinions nodes accept a connection with creds,
// and are accepted.
func (m *Membership) reachable(ctx context.Context, creds *pki.Credentials, nodes []api.NodeAddr) int {
	ctx, cancel := context.WithTimeout(ctx, opinionTimeout)
	defer cancel()
	var count atomic.Int64
	var wg sync.WaitGroup
	for _, n := range nodes[:min(len(nodes), maxOpinions)] {
		wg.Go(func() {
			if m.answers(ctx, creds, n.Addr) {
				count.Add(1)
			}
		})
	}
	wg.Wait()
	return int(count.Load())
}

// answers reports whether a node answers a request, with whatever status. With TLS 1.3 a
// client learns only from the answer that its certificate was accepted.
func (m *Membership) answers(ctx context.Context, creds *pki.Credentials, addr string) bool {
	conf := creds.NodeClientTLS(pki.ALPNHTTP)
	if !time.Now().Before(creds.ValidUntil()) { // it is renewed without one
		conf = creds.AnonymousTLS(pki.ALPNHTTP)
	}
	transport := &http.Transport{DialContext: (&outbound.Dialer{Sockets: m.Sockets}).DialContext, TLSClientConfig: conf, DisableKeepAlives: true}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+"/v1/health", nil)
	if err != nil {
		return false
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return true
}
