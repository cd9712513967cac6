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

func (h HandleEvent) apply(t *tx) []*api.Error { return single(h.handle(t)) }

func (h HandleEvent) handle(t *tx) *api.Error {
	e, ok := eventAt(t.get, unresolvedKey(h.ID))
	switch {
	case !ok:
		return api.Errorf(api.CodeConflict, "event %d is not open", h.ID).WithHint("list the open ones: redflag events")
	case !h.Resolve:
		e.Known, e.AcknowledgedAt, e.AcknowledgedBy = e.Agents, t.now, h.By
		t.put(eventKey(e.Seq), e)
	case t.forgetsPolicy(e.Kind):
		if err := t.forgetPolicy(&e); err != nil {
			return err
		}
		t.resolveEvent(&e, h.By)
	case e.Kind == api.EventNotifierSilent && t.uses(LevelSilence):
		t.forgetNotifier(e.Subject)
		t.resolveEvent(&e, h.By)
	case !t.staysResolved(&e):
		return api.Errorf(api.CodeConflict, "event %d is resolved automatically when its cause has gone", h.ID).
			WithHint("to say that you know of it: redflag events ack %d", h.ID)
	default:
		t.resolveEvent(&e, h.By)
	}
	return nil
}

// staysResolved reports whether the leader would leave an event alone that an operator has resolved.
func (t *tx) staysResolved(e *Event) bool {
	switch e.Kind {
	case api.EventRolloutFailed:
		return true
	case api.EventServicesEnded:
		return t.uses(levelEndedServices)
	case api.EventClusterRestored:
		return t.uses(levelRestores)
	case api.EventRolloutHarmed:
		return t.uses(LevelSilence) && t.machine.index.byID[e.Subject] == nil
	default:
		return false
	}
}

// handlesEvent derives the entry for a request to acknowledge or to resolve an event.
func handlesEvent(resolve bool) allowed {
	return derive(func(r requested[none], _ HandleEvent) (HandleEvent, bool) {
		id, err := strconv.ParseUint(r.id, 10, 64)
		return HandleEvent{ID: id, By: r.by.ID, Resolve: resolve}, err == nil && r.tx.machine.eventInside(r.tx.get, id, r.by.Scope)
	})
}
