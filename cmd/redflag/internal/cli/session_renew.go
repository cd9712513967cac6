package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/identity"
)

// renewalPause is the time between two tries to replace a session that is still valid.
const renewalPause = 10 * time.Second

// renewable reports whether this process can get a new token without a person.
func renewable(at *identity.SignIn) bool {
	return at.Kind == api.ProviderJobs && os.Getenv(runnerAddress) != ""
}

// jobSession is the transport of a job's client. It signs in again before the session ends, and signs each request with
// the current key. It is safe for concurrent use.
type jobSession struct {
	at      *identity.SignIn
	servers []string
	timeout time.Duration
	next    *http.Client

	mu      sync.Mutex
	session Session
}

// keepSignedIn makes a client of newClient outlast its session. The floorCheck wraps the session, so that the
// session also signs the requests of the check.
func keepSignedIn(client *api.Client, at *identity.SignIn, s Session) {
	plain := &http.Client{Transport: PlainTransport(client)}
	session := &jobSession{at: at, servers: client.Servers, timeout: client.Timeout, next: plain, session: s}
	client.HTTP = &http.Client{
		Transport: &floorCheck{next: session, client: client},
		// Otherwise a node could have another request signed, by a redirect.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// PlainTransport returns the transport of a client for requests of others, which must not get a job's signature.
func PlainTransport(client *api.Client) http.RoundTripper {
	transport := client.HTTP.Transport
	if c, ok := transport.(*floorCheck); ok {
		transport = c.next
	}
	if j, ok := transport.(*jobSession); ok {
		transport = j.next.Transport
	}
	return transport
}

// RoundTrip implements http.RoundTripper.
func (j *jobSession) RoundTrip(req *http.Request) (*http.Response, error) {
	signed := req.Clone(req.Context())
	if err := j.authorize(signed); err != nil {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return nil, err
	}
	return j.next.Transport.RoundTrip(signed)
}

func (j *jobSession) authorize(req *http.Request) error {
	key, err := j.key(withoutValues{req.Context()})
	if err != nil {
		return err
	}
	body, err := signedBody(req)
	if err != nil {
		return fmt.Errorf("cannot sign the request: %w", err)
	}
	key.Authorize(req, body, time.Now())
	return nil
}

// signedBody returns the body of a request, or nil for a stream.
func signedBody(req *http.Request) ([]byte, error) {
	if req.GetBody == nil || api.IsStream(req) {
		return nil, nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(body)
}

// key returns the key of a valid session. A failed renewal is an error only once the session has ended.
func (j *jobSession) key(ctx context.Context) (*api.OperatorKey, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if time.Now().Before(j.session.RenewAt) && !j.session.ended() {
		return j.session.Key, nil
	}
	renewed, err := j.renew(ctx)
	switch {
	case err == nil:
		j.session = renewed
	case j.session.ended():
		return nil, err
	default:
		j.session.RenewAt = time.Now().Add(renewalPause)
	}
	return j.session.Key, nil
}

// renew signs in again, unless somebody has ended the session before its time.
func (j *jobSession) renew(ctx context.Context) (Session, error) {
	if !j.session.ended() {
		if err := j.client(j.session.Key).Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil); err != nil {
			return Session{}, err
		}
	}
	if _, err := SignInAsJob(ctx, j.client(nil), j.at); err != nil {
		return Session{}, err
	}
	return ReadSession(j.at)
}

func (j *jobSession) client(key *api.OperatorKey) *api.Client {
	return &api.Client{Servers: j.servers, HTTP: j.next, Timeout: j.timeout, Key: key}
}
