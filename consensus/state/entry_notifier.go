package state

import (
	"slices"
	"time"

	"redflag/api"
)

// maxNotifiers limits the notifiers that a cluster watches. They share one row.
const maxNotifiers = 500

// Notifier is a program that passes events on. The cluster knows it by the operator whose credential it uses.
type Notifier struct {
	Operator string    `cbor:"1,keyasint"`
	ReadAt   time.Time `cbor:"2,keyasint"`
	// WorkedAt is when its destinations last had all events, or else when it first read them.
	WorkedAt time.Time `cbor:"3,keyasint"`
}

// NoteNotifier records that a notifier has read the events.
type NoteNotifier struct {
	Operator string `cbor:"1,keyasint"`
	Failing  bool   `cbor:"2,keyasint,omitempty"` // it could not pass all of them on
}

func (NoteNotifier) entryType() EntryType { return TypeNoteNotifier }

func (e NoteNotifier) apply(t *tx) []*api.Error { return single(e.note(t)) }

func (e NoteNotifier) note(t *tx) *api.Error {
	if e.Operator != api.Founder && !t.get(idKey(keyOperator, e.Operator), &Operator{}) {
		return api.Errorf(api.CodeNotFound, "there is no operator %.128q", e.Operator)
	}
	var all []Notifier
	t.get(keyNotifiers, &all)
	i := slices.IndexFunc(all, func(n Notifier) bool { return n.Operator == e.Operator })
	if i < 0 {
		if len(all) >= maxNotifiers {
			return api.Errorf(api.CodeConflict, "the cluster already watches %d notifiers", maxNotifiers).
				WithHint("resolve the events of those that are gone: redflag events")
		}
		i = len(all)
		all = append(all, Notifier{Operator: e.Operator, WorkedAt: t.now})
	}
	all[i].ReadAt = t.now
	if !e.Failing {
		all[i].WorkedAt = t.now
	}
	t.put(keyNotifiers, all)
	return nil
}

// forgetNotifier stops watching a notifier, until it reads the events again.
func (t *tx) forgetNotifier(operator string) {
	var all []Notifier
	if t.get(keyNotifiers, &all) {
		t.put(keyNotifiers, slices.DeleteFunc(all, func(n Notifier) bool { return n.Operator == operator }))
	}
}

// Notifiers returns the notifiers that the cluster watches, the oldest first.
func (m *Machine) Notifiers() (all []Notifier) {
	m.read(keyNotifiers, &all)
	return all
}
