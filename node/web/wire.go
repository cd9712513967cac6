package web

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"redflag/internal/net/ratelimits"
	"redflag/ratelimit"
)

// wireKey is the context key of a request's connection.
type wireKey struct{}

// Wire returns the rate-limited connection of a request, if it has one.
func Wire(ctx context.Context) (*ratelimit.Conn, bool) {
	wire, ok := ctx.Value(wireKey{}).(*ratelimit.Conn)
	return wire, ok
}

// WithWire adds the connection to the context, for Wire. Use it as an http.Server's
// ConnContext.
func WithWire(ctx context.Context, c net.Conn) context.Context {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if wire, ok := c.(*ratelimit.Conn); ok {
		return context.WithValue(ctx, wireKey{}, wire)
	}
	return ctx
}

// Limit applies the node's caps to the connection of a request, also for later requests:
// agents and nodes use separate connections for payloads.
func Limit(ctx context.Context, c ratelimits.RateLimits) {
	if wire, ok := Wire(ctx); ok {
		c.Limit(wire)
	}
}

// lastAnswer tells the connection of a request that it is closed after the response.
func lastAnswer(ctx context.Context) {
	if wire, ok := Wire(ctx); ok {
		if live, ok := wire.Conn.(interface{ LastAnswer() }); ok {
			live.LastAnswer()
		}
	}
}

// BodyTimeout is the longest time for receiving a body of limited size.
const BodyTimeout = 30 * time.Second

// HeaderIdempotency is the header of a key that makes the repetition of a request
// harmless.
const HeaderIdempotency = "Idempotency-Key"
