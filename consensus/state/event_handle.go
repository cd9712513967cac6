package state

import (
	"strconv"

	"redflag/api"
)

// HandleEvent acknowledges or resolves an event for an operator.
type HandleEvent struct {
	ID      uint64 `cbor:"1,keyasint"`
	By      string `cbor:"2,keyasint"`
	Resolve bool   `cbor:"3,keyasint,omitempty"`
}

func (HandleEvent) entryType() EntryType { return TypeHandleEvent }

func (h HandleEvent) apply(t *tx) []*api.Error { return singleResult(h.handle(t)) }

func (h HandleEvent) handle(t *tx) *api.Error {
	e, ok := loadEvent(t.get, unresolvedKey(h.ID))
	switch {
	case !ok:
		return api.Errorf(api.CodeConflict, "event %d is not open", h.ID).WithHint("list the open ones: redflag events")
	case !h.Resolve:
		e.Known = e.Agents
		e.AcknowledgedAt = t.now
		e.AcknowledgedBy = h.By
		t.put(eventKey(e.Seq), e)
	case resolvingRemovesPolicy(e.Kind):
		if err := t.forgetPolicy(&e); err != nil {
			return err
		}
		t.resolveEvent(&e, h.By)
	case e.Kind == api.EventNotifierSilent:
		t.forgetNotifier(e.Subject)
		t.resolveEvent(&e, h.By)
	case !t.mayResolveByHand(&e):
		return api.Errorf(api.CodeConflict, "event %d is resolved automatically when its cause has gone", h.ID).
			WithHint("to say that you know of it: redflag events ack %d", h.ID)
	default:
		t.resolveEvent(&e, h.By)
	}
	return nil
}

// mayResolveByHand reports whether an operator may resolve an event. Most kinds of event are resolved automatically
// instead. Resolving such an event by hand would be useless, because the leader reopens the event while its cause
// lasts.
func (t *tx) mayResolveByHand(e *Event) bool {
	switch e.Kind {
	case api.EventRolloutFailed, api.EventServicesEnded, api.EventClusterRestored:
		return true
	case api.EventRolloutHarmed:
		return t.machine.index.byID[e.Subject] == nil
	default:
		return false
	}
}

// deriveHandleEvent returns the check that a HandleEvent entry matches an operator's request to acknowledge or
// resolve an event.
func deriveHandleEvent(resolve bool) allowed {
	return deriveEntry(func(r requested[none], _ HandleEvent) (HandleEvent, bool) {
		id, err := strconv.ParseUint(r.id, 10, 64)
		return HandleEvent{ID: id, By: r.by.ID, Resolve: resolve}, err == nil && r.tx.machine.isEventInScope(r.tx.get, id, r.by.Scope)
	})
}
