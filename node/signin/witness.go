package signin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/issuer"
	"redflag/internal/telemetry"
	"redflag/node/nodes"
)

const pathLook = "/v1/mesh/issuer-keys"

const (
	// lookEvery is how often a witness fetches an issuer's keys. After a failure, or for a token with an unknown key,
	// it does so once in lookAgain.
	lookEvery = time.Hour
	lookAgain = 5 * time.Minute
	// askTime bounds the wait of a sign-in for the witnesses.
	askTime = 5 * time.Second
	// roundPause is the least time between two readings of the providers.
	roundPause = 2 * time.Second
)

// looks keeps this node from fetching keys too often.
type looks struct {
	running singleflight.Group // by provider
	stating sync.Mutex         // held during a look, so that older keys never get the higher number
	asked   sync.Map           // when a token has last caused a look, by provider
}

// mayAsk reports whether a token may cause a look now, and counts it. Call it within running.
func (l *looks) mayAsk(provider string) bool {
	if last, ok := l.asked.Load(provider); ok && time.Since(last.(time.Time)) < lookAgain {
		return false
	}
	l.asked.Store(provider, time.Now())
	return true
}

// Witness follows the keys of the issuers whose witness this node is, until ctx ends.
func (s *SignIn) Witness(ctx context.Context) error {
	rp, next := s.cfg.Replica, map[uint64]time.Time{}
	for round := range rp.Rounds(ctx, roundPause) {
		due := map[uint64]time.Time{}
		for _, p := range rp.State().Providers() {
			if !slices.Contains(p.Witnesses, rp.ID) {
				continue
			}
			if due[p.Index] = next[p.Index]; !time.Now().Before(due[p.Index]) {
				due[p.Index] = time.Now().Add(lookEvery)
				if s.look(ctx, p.Name) != nil {
					due[p.Index] = time.Now().Add(lookAgain)
				}
			}
			round.Within(time.Until(due[p.Index]))
		}
		next = due
	}
	return nil
}

// look fetches the keys of a provider, and states them if they are new.
func (s *SignIn) look(ctx context.Context, name string) error {
	s.looks.stating.Lock()
	defer s.looks.stating.Unlock()
	err := s.state(ctx, name)
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("keys of an issuer not stated", "provider", name, telemetry.KeyError, err)
	}
	return err
}

func (s *SignIn) state(ctx context.Context, name string) error {
	rp := s.cfg.Replica
	p, _ := rp.State().Provider(name)
	described, err := issuer.Discover(ctx, p.Issuer)
	if err != nil {
		return err
	}
	keys, err := issuer.Keys(ctx, described)
	if err != nil {
		return err
	}
	last := p.Statements[rp.ID]
	if last.Number > 0 && slices.EqualFunc(keys, last.Keys, func(a, b api.IssuerKey) bool { return a.ID == b.ID && slices.Equal(a.Key, b.Key) }) {
		return nil
	}
	// By the clock, the number also rises beyond the statements that a restore has lost.
	e := state.WitnessKeys{Provider: name, NodeID: rp.ID, Number: max(last.Number+1, uint64(time.Now().Unix())), Keys: keys}
	e.PublicKey, e.Signature = s.cfg.Sign(e.Claim(&p))
	if _, err := rp.Propose(ctx, state.TypeWitnessKeys, e); err != nil {
		return fmt.Errorf("state the keys: %w", err)
	}
	return nil
}

// lookRequest asks a witness to fetch the keys of a provider now. It answers with the log index that it has applied.
type lookRequest struct {
	Provider string `json:"provider"`
}

func (s *SignIn) meshLook(r *http.Request, req lookRequest) (any, error) {
	return s.lookNow(r.Context(), req.Provider), nil
}

// lookNow is look for a token with an unknown key, which anybody can send. It returns the applied index.
func (s *SignIn) lookNow(ctx context.Context, name string) uint64 {
	rp := s.cfg.Replica
	if p, _ := rp.State().Provider(name); slices.Contains(p.Witnesses, rp.ID) {
		done := s.looks.running.DoChan(name, func() (any, error) { // sign-ins at the same time wait for one look
			if !s.looks.mayAsk(name) {
				return nil, nil //nolint:nilnil // nobody reads the result
			}
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute) // a caller that leaves must not waste the look
			defer cancel()
			return nil, s.look(ctx, name)
		})
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return rp.State().Applied()
}

// askWitnesses has the witnesses of a provider fetch its keys, and waits until this node has their statements.
func (s *SignIn) askWitnesses(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	rp := s.cfg.Replica
	p, _ := rp.State().Provider(name)
	if len(p.Witnesses) == 0 {
		return
	}
	var own sync.WaitGroup
	own.Go(func() { s.lookNow(ctx, name) })
	var index uint64
	for _, a := range nodes.Ask[uint64](ctx, s.cfg.Nodes, nodes.Request{Path: pathLook, Body: lookRequest{name}, Within: askTime, Only: p.Witnesses, Quiet: true}) {
		index = max(index, a.Value)
	}
	own.Wait()
	_ = rp.Await(ctx, func() bool { return rp.State().Applied() >= index }) // the caller checks the token again anyway
}
