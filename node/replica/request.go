package replica

import (
	"context"

	"redflag/api"
	"redflag/consensus/state"
)

type requestKey struct{}

// Request is an operator's request that this node carries out.
type Request struct {
	api.SignedRequest
	// From is the address of the caller.
	From string
	// Recorded says that a change in the log contains the request, so that the audit log
	// has it too.
	Recorded bool
	// Repeat says that the request asks for what is in effect already, and needs no record.
	Repeat bool
}

// WithRequest returns a context whose changes contain the request, as the proof that an
// operator has asked for them.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the operator's request of a context, or nil.
func RequestOf(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	return r
}

// sign adds the operator's request to a change, if there is one.
func (rp *Replica) sign(ctx context.Context, typ state.EntryType, entry any) (state.EntryType, any, error) {
	r := RequestOf(ctx)
	if r == nil || typ == state.TypeAudit {
		return typ, entry, nil
	}
	e, err := state.Sign(r.SignedRequest, entry)
	e.Node, e.From, e.CorrelationID = rp.ID, r.From, api.Correlation(ctx)
	return state.TypeSigned, e, err
}
