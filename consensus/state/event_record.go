package state

import (
	"encoding/binary"
	"time"

	"redflag/api"
)

const (
	// keptEvents is the number of events that the state keeps. Beyond that, the oldest resolved event is deleted.
	keptEvents = 20_000
	// maxUnresolved limits the number of unresolved events, because they are never deleted.
	maxUnresolved = 5000
	maxEventValue = 512 // bytes
)

// EventKey identifies a problem. At most one event per key is unresolved.
type EventKey struct {
	Kind    api.EventKind `cbor:"1,keyasint"`
	Subject string        `cbor:"2,keyasint"`
}

// Finding is what the leader has observed, as codes and values. Package node/events turns it into text.
type Finding struct {
	EventKey
	Severity api.Severity `cbor:"3,keyasint"`
	Agents   []byte       `cbor:"4,keyasint,omitempty"` // bitmap of the affected agents
	Count    int          `cbor:"5,keyasint,omitempty"` // number of affected agents
	Of       int          `cbor:"6,keyasint,omitempty"` // number of agents that Count is compared with
	Time     time.Time    `cbor:"7,keyasint,omitzero"`  // when something expires, or since when it has been missing

	// These fields describe a rollout, because the rollout may be deleted before its event.
	Action   api.Kind `cbor:"8,keyasint,omitempty"`
	Artifact string   `cbor:"9,keyasint,omitempty"`
	Version  string   `cbor:"10,keyasint,omitempty"`
	Wave     int      `cbor:"11,keyasint,omitempty"`
	Part     string   `cbor:"12,keyasint,omitempty"` // extra detail: the rollout that failed last, the nodes of a region that is cut off, or the cause of a site's problem
}

// Equal reports whether two findings are the same.
func (f *Finding) Equal(other *Finding) bool { return equalEncoded(f, other) }

func (f *Finding) check() error {
	for _, s := range []string{f.Subject, string(f.Action), f.Artifact, f.Version, f.Part} {
		if len(s) > maxEventValue {
			return errOutOfRange("the length of a value of the event")
		}
	}
	if _, err := DecodeAgents(f.Agents); err != nil {
		return err
	}
	if err := checkID("kind of event", string(f.Kind)); err != nil {
		return err
	}
	return f.Severity.Validate()
}

// Event is the row of an event. See api.FleetEvent for its fields.
type Event struct {
	Finding
	ID             uint64    `cbor:"30,keyasint"`
	Seq            uint64    `cbor:"31,keyasint"`
	OpenedAt       time.Time `cbor:"32,keyasint"`
	ChangedAt      time.Time `cbor:"33,keyasint"`
	AcknowledgedAt time.Time `cbor:"34,keyasint,omitzero"`
	AcknowledgedBy string    `cbor:"35,keyasint,omitempty"`
	ResolvedAt     time.Time `cbor:"36,keyasint,omitzero"`
	ResolvedBy     string    `cbor:"37,keyasint,omitempty"`
	// Known is a bitmap of the agents that were affected when the event was last announced or
	// acknowledged. Any other agent counts as newly affected.
	Known []byte `cbor:"38,keyasint,omitempty"`
}

// State returns the state of the event.
func (e *Event) State() api.EventState {
	switch {
	case !e.ResolvedAt.IsZero():
		return api.EventResolved
	case !e.AcknowledgedAt.IsZero():
		return api.EventAcknowledged
	}
	return api.EventOpen
}

// eventHead is the row with the counters for events.
type eventHead struct {
	ID         uint64 `cbor:"1,keyasint"` // the last ID assigned
	Unresolved int    `cbor:"2,keyasint"`
}

// EventStep says what a RecordEvent does to its event. A number is never reused.
type EventStep int

// The values of EventStep.
const (
	StepOpen     EventStep = 1
	StepUpdate   EventStep = 2 // replaces the finding without notifying readers of the feed
	StepAnnounce EventStep = 3 // replaces the finding, moves the event to the end of the feed and clears its acknowledgement
	StepResolve  EventStep = 4 // resolves the event, and keeps its last finding
)

// RecordEvent opens or changes an event. Only the leader proposes it.
type RecordEvent struct {
	Step    EventStep `cbor:"1,keyasint"`
	Finding Finding   `cbor:"2,keyasint"`
	// After is the Seq of the last event with the finding's key, or 0 if there was none. It ensures that a
	// proposal is refused if it is a duplicate, or if an operator has changed the event in the meantime.
	After uint64 `cbor:"3,keyasint,omitempty"`
}

func (RecordEvent) entryType() EntryType { return TypeRecordEvent }

func (r RecordEvent) apply(t *tx) []*api.Error { return singleResult(r.record(t)) }

func (r RecordEvent) record(t *tx) *api.Error {
	e, found := loadEvent(t.get, r.Finding.key())
	if unresolved := found && e.ResolvedAt.IsZero(); e.Seq != r.After || unresolved == (r.Step == StepOpen) {
		return api.Errorf(api.CodeStale, "the event has changed")
	}
	if r.Step == StepResolve {
		t.resolveEvent(&e, "")
		return nil
	}
	if err := r.Finding.check(); err != nil {
		return toAPIError(err)
	}
	if r.Step == StepOpen {
		return t.openEvent(&r.Finding)
	}
	r.Finding.Severity = e.Severity
	e.Finding = r.Finding
	switch r.Step {
	case StepUpdate:
		t.put(eventKey(e.Seq), e)
	case StepAnnounce:
		e.Known = e.Agents
		e.AcknowledgedAt = time.Time{}
		e.AcknowledgedBy = ""
		t.announceEvent(&e)
	default:
		return toAPIError(errOutOfRange("the step of the event"))
	}
	return nil
}

func (t *tx) openEvent(f *Finding) *api.Error {
	var head eventHead
	t.get(keyEventHead, &head)
	if head.Unresolved >= maxUnresolved {
		return api.Errorf(api.CodeConflict, "%d events are unresolved", maxUnresolved).WithHint("list them: redflag events")
	}
	head.ID++
	head.Unresolved++
	t.put(keyEventHead, head)
	if head.ID > keptEvents {
		t.deleteOldestEvent()
	}
	e := Event{Finding: *f, ID: head.ID, OpenedAt: t.now, Known: f.Agents}
	if f.Severity == api.SeverityInfo {
		t.resolveEvent(&e, "")
	} else {
		t.announceEvent(&e)
	}
	return nil
}

func (t *tx) resolveEvent(e *Event, by string) {
	var head eventHead
	t.get(keyEventHead, &head)
	head.Unresolved--
	t.put(keyEventHead, head)
	e.ResolvedAt = t.now
	e.ResolvedBy = by
	e.Known = nil
	t.announceEvent(e)
}

// announceEvent moves an event to the end of the event feed, so that readers see the event as new. The event's
// position is the current log index. The log index keeps growing even after a restore, so a reader's position is
// never beyond the end of the feed.
func (t *tx) announceEvent(e *Event) {
	t.delete(eventKey(e.Seq))
	e.Seq = t.index
	e.ChangedAt = t.now
	if e.ResolvedAt.IsZero() {
		t.put(unresolvedKey(e.ID), e.Seq)
	} else {
		t.delete(unresolvedKey(e.ID))
	}
	t.put(eventKey(e.Seq), e)
	t.put(e.key(), e.Seq)
}

// deleteOldestEvent deletes the event that was resolved first.
func (t *tx) deleteOldestEvent() {
	var oldest Event
	from, to := kindSpan(keyEvent)
	t.fail(scanRows(t.batch, from, to, func(_, value []byte) (bool, error) {
		oldest = Event{}
		err := unmarshal(value, &oldest)
		return oldest.ResolvedAt.IsZero(), err
	}))
	if last, _ := loadEvent(t.get, oldest.key()); last.ID == oldest.ID {
		t.delete(oldest.key())
	}
	t.delete(eventKey(oldest.Seq))
}

// loadEvent returns the event that an index row points to, and whether it exists.
func loadEvent(get func(key []byte, v any) bool, indexKey []byte) (Event, bool) {
	var e Event
	var seq uint64
	found := get(indexKey, &seq) && get(eventKey(seq), &e)
	return e, found
}

func eventKey(seq uint64) []byte { return binary.BigEndian.AppendUint64([]byte{keyEvent}, seq) }

func unresolvedKey(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyUnresolved}, id)
}

func (k EventKey) key() []byte { return idKey(keyLastEvent, string(k.Kind)+"\x00"+k.Subject) }
