package mesh

import (
	"bytes"
	"context"
	"io"
	"runtime/debug"
	"time"

	"redflag/internal/wire/shortpoll"
)

// Sealed returns the answer to a sealed poll from an address, or nil if the agent must use TLS; see package
// shortpoll. served says that the poll came from a member, within its rate.
type Sealed func(ctx context.Context, from string, poll shortpoll.SealedPoll) (answer []byte, served bool)

// AnswerSealed passes sealed polls to answer. Until then they are refused.
func (m *Port) AnswerSealed(answer Sealed) { m.sealed.Store(&answer) }

// serveSealed answers the poll that begins with the bytes first.
func (m *Port) serveSealed(ctx context.Context, conn *liveConn, first []byte) {
	defer func() { // as net/http does for the same poll through TLS
		if p := recover(); p != nil {
			m.log.Error("sealed poll failed", "remote", conn.RemoteAddr().String(), "panic", p, "stack", string(debug.Stack()))
		}
	}()
	poll, err := shortpoll.ReadFrame(io.MultiReader(bytes.NewReader(first), conn))
	if err != nil {
		return
	}
	var answer []byte
	if sealed := m.sealed.Load(); sealed != nil {
		var served bool
		if answer, served = (*sealed)(ctx, conn.RemoteAddr().String(), poll); served {
			m.limiter.AllowN(time.Now(), -1) // the limit is for handshakes, and this connection has needed none
		}
	}
	conn.cork()
	_ = shortpoll.WriteFrame(conn, answer) // without an answer the agent uses TLS
}
