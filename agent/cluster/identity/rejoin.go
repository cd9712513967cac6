package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/rootoffer"
	"redflag/trust"
	"redflag/trust/pki"
)

const (
	// rejoinBase is the time from the first failed poll to the first attempt. It doubles up to rejoinLimit.
	rejoinBase  = 2 * time.Second
	rejoinLimit = time.Hour
	// maxNewRoots limits how many versions of the root one attempt follows.
	maxNewRoots = 256
)

// Rejoiner brings an agent back into a cluster that was restored from a backup. The backup may lack the
// agent's enrolment, or the CA that the agent trusts. It does nothing while polls succeed.
type Rejoiner struct {
	Config     Config // Token may be empty
	Membership *Membership
	Targets    *Targets
	Nodes      *nodes.List

	wait backoff.Backoff
	next time.Time // of an attempt; zero while polls succeed
}

// AfterPoll takes the result of each poll, and reports whether the agent has new credentials.
func (r *Rejoiner) AfterPoll(ctx context.Context, failure error) (reconnect bool) {
	first := r.next.IsZero()
	switch {
	case failure == nil:
		r.next = time.Time{}
		return false
	case first:
		r.wait = backoff.Backoff{Base: rejoinBase, Limit: rejoinLimit}
	case time.Now().Before(r.next):
		return false
	}
	r.next = time.Now().Add(r.wait.Next())
	if first {
		return false
	}
	err := r.attempt(ctx, api.CodeOf(failure))
	if err != nil && !errors.Is(err, errNotRestored) && ctx.Err() == nil {
		r.Config.Logger.Warn("the cluster may have been restored from a backup, and this agent cannot return yet", telemetry.KeyError, err)
	}
	return err == nil
}

var (
	errNotRestored = errors.New("nothing points to a restore")
	errSameCA      = errors.New("the node has a CA that this agent trusts")
)

func (r *Rejoiner) attempt(ctx context.Context, code api.Code) error {
	trusted, err := pki.Bundle(r.Membership.creds.Authorities())
	if err != nil {
		return err
	}
	token, _ := pki.ParseRegistrationToken(r.Config.Token)         // without one the agent can only be admitted
	expired := !time.Now().Before(r.Membership.creds.ValidUntil()) // then it is the renewal that has failed
	unknown := code == api.CodeBehind || (code == api.CodeDenied && expired)
	switch {
	case unknown && slices.ContainsFunc(trusted, func(ca pki.AuthorityInfo) bool { return ca.Key.Equal(token.CA) }):
		return r.join(ctx, token.CA, token)
	case code != api.CodeUnavailable:
		return errNotRestored
	}
	// A token cannot name the CA: it may be older than the theft of the one that it pins.
	named, err := r.namedCA(ctx, trusted)
	if err != nil {
		return err
	}
	return r.join(ctx, named.Key, token)
}

// namedCA returns the CA that the root keys have named later than the trusted ones were created.
func (r *Rejoiner) namedCA(ctx context.Context, trusted []pki.AuthorityInfo) (trust.NamedCA, error) {
	found := false
	for _, n := range r.Nodes.Ranked() {
		root, err := r.Targets.newestRoot(ctx, r.offeredRoots(n.Addr, trusted))
		if errors.Is(err, errSameCA) {
			break // the others may be beyond a cut, and each would hold up the next poll for a minute
		}
		if err != nil {
			continue
		}
		found = true
		named, ok := trust.CAOf(root)
		if ok && !slices.ContainsFunc(trusted, func(ca pki.AuthorityInfo) bool { return !named.At.After(ca.Created()) }) {
			return named, nil
		}
	}
	if !found {
		return trust.NamedCA{}, errNotRestored
	}
	return trust.NamedCA{}, api.Errorf(api.CodeDenied, "a node says that it belongs to this cluster, but has another CA").
		WithHint("if the cluster was restored, an operator lets agents return with: redflag keys rotate online")
}

// offeredRoots reads roots from the handshakes of a node that says it belongs to this cluster, and has
// none of the trusted CAs.
func (r *Rejoiner) offeredRoots(addr string, trusted []pki.AuthorityInfo) trust.FetchFunc {
	dialer := r.Nodes.Dialer(r.Config.Logger)
	return func(ctx context.Context, name string, _ int64) ([]byte, error) {
		chain, err := nodes.ShownChain(ctx, dialer, addr, pki.ALPNHTTP, rootoffer.Protocol(name))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(trusted, func(ca pki.AuthorityInfo) bool { return ca.ID == pki.Issuer(chain[0]) }) {
			return nil, errSameCA
		}
		if id, err := pki.ClaimedIdentity(chain[0]); err != nil || id.ClusterID != r.Membership.creds.Identity().ClusterID {
			return nil, errNotRestored
		}
		root, ok := rootoffer.Find(chain)
		if !ok {
			return nil, api.Errorf(api.CodeNotFound, "%s offers no %s", addr, name)
		}
		return root, nil
	}
}

// join gets a certificate from a node with this CA: for the enrolled key or, if the cluster does not
// know that, with the token. In this order, a copy of an enrolled machine cannot take its place.
func (r *Rejoiner) join(ctx context.Context, ca ed25519.PublicKey, token pki.RegistrationToken) error {
	m := r.Membership
	conf, err := anchoredTLS(ca)
	if err != nil {
		return err
	}
	conf.Time = m.clock.Now
	err = m.certify(ctx, r.Nodes, func(string) *tls.Config { return conf }, func(ctx context.Context, c *api.Client) (api.RenewResponse, error) {
		resp, err := m.requestRenewal(ctx, c)
		if api.CodeOf(err) != api.CodeDenied || !ca.Equal(token.CA) {
			return resp, err
		}
		return r.enrol(ctx, c, token)
	})
	if err != nil {
		return err
	}
	r.Config.Logger.Info("certificate renewed after failed polls", "issuer", m.creds.Issuer())
	return nil
}

func (r *Rejoiner) enrol(ctx context.Context, c *api.Client, token pki.RegistrationToken) (api.RenewResponse, error) {
	cfg, id := r.Config, r.Membership.creds.Identity()
	cfg.ID, cfg.Region = id.ID, id.Region
	req, err := cfg.newRequest(token)
	if err != nil {
		return api.RenewResponse{}, err
	}
	var resp api.EnrolAgentResponse
	if err := c.Do(ctx, http.MethodPost, "/v1/enrol/agent", req, &resp); err != nil {
		return api.RenewResponse{}, fmt.Errorf("enrol again: %w", err)
	}
	return api.RenewResponse{Certificate: resp.Certificate, Authorities: resp.Authorities}, nil
}

// newestRoot follows the versions of the root from the trusted one, and returns the last that fetch has.
func (s *Targets) newestRoot(ctx context.Context, fetch trust.FetchFunc) (*metadata.RootType, error) {
	if _, err := s.open(ctx, fetch); err != nil {
		return nil, err
	}
	root, err := s.Stored("root.json")
	if err != nil {
		return nil, err
	}
	for range maxNewRoots {
		m, err := trust.Parse[metadata.RootType](root)
		if err != nil {
			return nil, err
		}
		next, err := fetch(ctx, fmt.Sprintf("%d.root.json", m.Signed.Version+1), trust.MaxRootLength)
		if api.CodeOf(err) == api.CodeNotFound {
			return &m.Signed, nil
		}
		if err == nil {
			err = trust.CheckRootUpdate(root, next)
		}
		if err != nil {
			return nil, err
		}
		root = next
	}
	return nil, errors.New("the root has too many versions")
}
