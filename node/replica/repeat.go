package replica

import (
	"context"

	"redflag/consensus/state"
)

// Ensure proposes a change, unless it is in effect already.
func (rp *Replica) Ensure(ctx context.Context, typ state.EntryType, change state.Repeatable) error {
	repeat := rp.Repeats(ctx, func() bool { return rp.State().InEffect(change) })
	if repeat {
		return nil
	}
	_, err := rp.Propose(ctx, typ, change)
	return err
}

// Repeats reports whether the request of ctx asks for what is in effect already, and if so keeps it out of the audit log.
// Another node may just have made the opposite change, so inEffect must still hold once this node has caught up.
func (rp *Replica) Repeats(ctx context.Context, inEffect func() bool) bool {
	if rp.Leaderless() || !inEffect() {
		return false
	}
	_, err := rp.Cluster.Propose(ctx, state.TypeConfirmTrust, state.ConfirmTrust{}) // empty, and follows all that is committed
	if err != nil || !inEffect() {
		return false
	}
	NoteRepeat(ctx)
	return true
}

// NoteRepeat keeps the request of ctx out of the audit log, unless it makes a change or fails.
func NoteRepeat(ctx context.Context) {
	if r := RequestOf(ctx); r != nil {
		r.Repeat = true
	}
}
