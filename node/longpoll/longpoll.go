// Package longpoll holds a request of another node back until its answer has changed, so that nodes need not
// poll each other.
//
// It must never know what the answers mean.
package longpoll

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/node/web"
)

const (
	// Longest is how long a request is held at most. TCP keep-alives find a dead connection earlier.
	Longest = 30 * time.Minute
	// Transfer is how long a request and its answer may take to travel. A kernel's changelog needs a minute
	// at 64 kbit/s.
	Transfer = 2 * time.Minute

	// param is the query parameter with which a caller asks to be held. Its value is the tag of the answer
	// that the caller has.
	param = "held"
)

// Path returns the path of a request that may be held, for a route that knows by itself what the caller has.
func Path(route string) string { return route + "?" + param }

type stoppingKey struct{}

// UntilDone returns a base context for an http.Server, whose held requests are answered when ctx ends. The
// result itself never ends, so that other requests can finish.
func UntilDone(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), stoppingKey{}, ctx)
}

// Hold returns a context that ends when a request must be answered although nothing has changed. For a caller
// that has not asked to be held, that is at once. ctx is the context of the request.
func Hold(ctx context.Context, r *http.Request) (context.Context, context.CancelFunc) {
	var wait time.Duration
	if r.URL.Query().Has(param) {
		wait = Longest
		// Both deadlines must move: after a read deadline, the server cancels every later request of the connection.
		if wire, ok := web.Wire(ctx); ok {
			_ = wire.SetDeadline(time.Now().Add(Longest + Transfer)) // if the connection is closed, the request is cancelled
		}
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	stopping, ok := ctx.Value(stoppingKey{}).(context.Context)
	if !ok {
		return ctx, cancel
	}
	forget := context.AfterFunc(stopping, cancel)
	return ctx, func() { forget(); cancel() }
}

// Changed returns a handler that calls h after each pause, until its answer differs from the one that the
// caller of Next has.
func Changed(pause func() time.Duration, h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		ctx, cancel := Hold(r.Context(), r)
		defer cancel()
		for have := r.URL.Query().Get(param); ; {
			value, err := h(r)
			if err != nil {
				return nil, err
			}
			answer, err := json.Marshal(value)
			if err != nil {
				return nil, err
			}
			if tagOf(answer) != have || !backoff.Sleep(ctx, pause()) {
				return json.RawMessage(answer), nil
			}
		}
	}
}

// Next returns the answer of a route that Changed serves, once it differs from have, which may be nil. It can
// also return the same answer.
func Next(ctx context.Context, client *api.Client, route string, have json.RawMessage) (answer json.RawMessage, err error) {
	wait := Transfer
	if have != nil {
		wait += Longest
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	err = client.Do(ctx, http.MethodGet, Path(route)+"="+tagOf(have), nil, &answer)
	return answer, err
}

func tagOf(answer []byte) string {
	sum := sha256.Sum256(answer)
	return hex.EncodeToString(sum[:8])
}
