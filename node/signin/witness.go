package signin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/oidc/idtoken"
	"redflag/internal/oidc/issuer"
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
	running  singleflight.Group // by provider
	stating  sync.Mutex         // held during a look, so that older keys never get the higher number
	asked    sync.Map           // when a token has last caused a look, by provider
	outcomes sync.Map           // of the last look, by provider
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
	rp := s.cfg.Replica
	for round := range rp.Rounds(ctx, roundPause) {
		for _, p := range rp.State().Providers() {
			if slices.Contains(p.Witnesses, rp.ID) || s.looks.last(&p).err != nil {
				s.look(ctx, p.Name, lookEvery, lookAgain)
				round.Within(lookAgain)
			}
		}
	}
	return nil
}

// look fetches the keys of a provider, and states them if they are new. It does nothing during the pause after the last look.
func (s *SignIn) look(ctx context.Context, name string, afterSuccess, afterFailure time.Duration) {
	s.looks.stating.Lock()
	defer s.looks.stating.Unlock()
	p, exists := s.cfg.Replica.State().Provider(name)
	last := s.looks.last(&p)
	pause := afterSuccess
	if last.err != nil {
		pause = afterFailure
	}
	if !exists || time.Since(last.at) < pause {
		return
	}
	err := s.follow(ctx, &p)
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("keys of an issuer not stated", "provider", name, telemetry.KeyError, err)
	}
	s.looks.outcomes.Store(name, last.next(err, time.Now()))
}

// errOtherKeys means that the issuer has a key that will not count until an admin acts.
var errOtherKeys = errors.New("the issuer has a new key, and the identity provider has too few witnesses to accept it")

func (s *SignIn) follow(ctx context.Context, p *state.Provider) error {
	keys, err := fetchKeys(ctx, p)
	if slices.Contains(p.Witnesses, s.cfg.Replica.ID) { // other nodes need not reach the issuer
		if err == nil {
			err = s.state(ctx, p, keys)
		}
		if err != nil {
			return err
		}
	}
	if len(p.Witnesses) >= 2 || p.SingleWitness {
		return nil
	}
	if err != nil {
		return s.looks.last(p).err // an outage does not take back a new key
	}
	for _, key := range keys {
		if !slices.ContainsFunc(p.Keys, func(known api.IssuerKey) bool { return sameKey(key, known) }) {
			return errOtherKeys
		}
	}
	return nil
}

func fetchKeys(ctx context.Context, p *state.Provider) ([]api.IssuerKey, error) {
	described, err := issuer.Discover(ctx, p.Issuer, p.IssuerCA)
	if err != nil {
		return nil, err
	}
	return described.Keys(ctx)
}

func sameKey(a, b api.IssuerKey) bool { return a.ID == b.ID && slices.Equal(a.Key, b.Key) }

func (s *SignIn) state(ctx context.Context, p *state.Provider, keys []api.IssuerKey) error {
	rp := s.cfg.Replica
	last := p.Statements[rp.ID]
	if last.Number > 0 && slices.EqualFunc(keys, last.Keys, sameKey) {
		return nil
	}
	// By the clock, the number also rises beyond the statements that a restore has lost.
	e := state.WitnessKeys{Provider: p.Name, NodeID: rp.ID, Number: max(last.Number+1, uint64(time.Now().Unix())), Keys: keys}
	e.PublicKey, e.Signature = s.cfg.Sign(e.Claim(p))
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
// Without witnesses any node looks, so that its health can say why sign-ins fail.
func (s *SignIn) lookNow(ctx context.Context, name string) uint64 {
	rp := s.cfg.Replica
	p, exists := rp.State().Provider(name)
	if exists && (len(p.Witnesses) == 0 || slices.Contains(p.Witnesses, rp.ID)) {
		s.looks.share(ctx, name, func(ctx context.Context) {
			if s.looks.mayAsk(name) {
				s.look(ctx, name, 0, 0)
			}
		})
	}
	return rp.State().Applied()
}

// share runs look once for all callers that have the same key at the same time, and waits for it until ctx ends.
func (l *looks) share(ctx context.Context, key string, look func(context.Context)) {
	done := l.running.DoChan(key, func() (any, error) { //nolint:contextcheck // see below
		// The node states keys in its own name, not in the caller's, and a caller that leaves must not waste the look.
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		look(ctx)
		return nil, nil //nolint:nilnil // nobody reads the result
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// lacksKey reports whether a token may be signed with a new key of its issuer. Some issuers reuse the old key's ID.
func (s *SignIn) lacksKey(req *api.SignInRequest) bool {
	p, _ := s.cfg.Replica.State().Provider(req.Provider)
	token, err := idtoken.Parse(req.Token)
	return err == nil && token.Text("iss") == p.Issuer && token.Verify(p.AcceptedKeys()) != nil
}

// askWitnesses has the witnesses of a provider fetch its keys, and waits until this node has their statements.
func (s *SignIn) askWitnesses(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	rp := s.cfg.Replica
	p, _ := rp.State().Provider(name)
	if len(p.Witnesses) == 0 {
		s.lookNow(ctx, name)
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
