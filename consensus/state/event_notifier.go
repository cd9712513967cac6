package state

import (
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// maxNotifiers limits how many notifiers a cluster watches, because they are all stored in one row.
const maxNotifiers = 500

// Notifier is a program that forwards events, for example by mail. The cluster identifies it by the operator whose
// credential it uses.
type Notifier struct {
	Operator string    `cbor:"1,keyasint"`
	ReadAt   time.Time `cbor:"2,keyasint"`
	// WorkedAt is the last time at which the notifier had delivered all events. If that has never happened, WorkedAt
	// is when the notifier first read the events.
	WorkedAt time.Time `cbor:"3,keyasint"`
	// Claims is what the notifier last reported about itself.
	Claims NotifierClaims `cbor:"4,keyasint,omitzero"`
}

// NotifierClaims is what a notifier reports about itself. A notifier may report nothing.
type NotifierClaims struct {
	Host string `cbor:"1,keyasint,omitempty"`
	// Partner identifies a second notifier that sends the same mails, by its operator. Standby means that the partner
	// sends them first.
	Partner string          `cbor:"2,keyasint,omitempty"`
	Standby bool            `cbor:"3,keyasint,omitempty"`
	Mailed  api.MailReceipt `cbor:"4,keyasint,omitzero"`
}

// maxNotifierClaim is the longest text in NotifierClaims, in bytes.
const maxNotifierClaim = 255

// Validate returns a CodeInvalid error if a name is too long or contains a forbidden character.
func (c *NotifierClaims) Validate() *api.Error {
	for _, word := range []string{c.Host, c.Partner, c.Mailed.To} {
		if len(word) > maxNotifierClaim || strings.ContainsFunc(word, isForbiddenInName) {
			return api.Errorf(api.CodeInvalid, "%.40q is not a name", word)
		}
	}
	return nil
}

func isForbiddenInName(r rune) bool { return r <= ' ' || r > '~' || r == '{' || r == ';' }

// NoteNotifier records that a notifier has read the events.
type NoteNotifier struct {
	Operator string `cbor:"1,keyasint"`
	Failing  bool   `cbor:"2,keyasint,omitempty"` // the notifier could not deliver all events

	Claims NotifierClaims `cbor:"3,keyasint,omitzero"`
	Gone   bool           `cbor:"4,keyasint,omitempty"` // another notifier has replaced this one
}

func (NoteNotifier) entryType() EntryType { return TypeNoteNotifier }

func (e NoteNotifier) apply(t *tx) []*api.Error { return singleResult(e.note(t)) }

func (e NoteNotifier) note(t *tx) *api.Error {
	if e.Operator != api.Founder && !t.get(idKey(keyOperator, e.Operator), &Operator{}) {
		return api.Errorf(api.CodeNotFound, "there is no operator %.128q", e.Operator)
	}
	if err := e.Claims.Validate(); err != nil {
		return err
	}
	if e.Claims.Mailed.Seq > t.index {
		return api.Errorf(api.CodeInvalid, "a notifier cannot have mailed events that do not exist yet")
	}
	if e.Gone {
		t.forgetNotifier(e.Operator)
		return nil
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
	all[i].Claims = e.Claims
	if !e.Failing {
		all[i].WorkedAt = t.now
	}
	t.put(keyNotifiers, all)
	return nil
}

// forgetNotifier removes a notifier (a program that forwards events) from the list that the cluster watches. The
// notifier is added again when it next reads the events.
func (t *tx) forgetNotifier(operator string) {
	var all []Notifier
	if t.get(keyNotifiers, &all) {
		t.put(keyNotifiers, slices.DeleteFunc(all, func(n Notifier) bool { return n.Operator == operator }))
	}
}

// Notifiers returns the notifiers (programs that forward events) that the cluster watches, the oldest first.
func (m *Machine) Notifiers() (all []Notifier) {
	m.read(keyNotifiers, &all)
	return all
}
