package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	"redflag/api"
)

// A person is anybody who has signed in, including a CI job. The subject of the ID token identifies the person, who
// keeps the name from the first sign-in. Each sign-in creates a session: an operator with the ID NAME+TOKEN. Sessions
// are stored apart from operators, so they do not count as admins and cause no expiry warnings.

// keptSessions is the number of sessions that the state keeps. Like keptRequests, it does not depend on the time.
const keptSessions = 10_000

// maxPersonName is the maximum length of a person's name, in bytes. It leaves room in a session's ID for a number and
// the token's ID.
const maxPersonName = 96

type personRow struct {
	// Operator is the last session, with the person's name. RevokedAt is set if the person has not signed in since
	// the last revocation.
	api.Operator `cbor:"1,keyasint"`
	// NotBefore is the time of the last revocation. Tokens from before are refused.
	NotBefore time.Time `cbor:"2,keyasint,omitzero"`
	// PresentName and PresentEmail come from the newest token that had them. They do not affect access.
	PresentName  string `cbor:"3,keyasint,omitempty"`
	PresentEmail string `cbor:"4,keyasint,omitempty"`
	// RevokedRuns are the runs of a pipeline that had signed in before the last revocation. Their new tokens are refused
	// too.
	RevokedRuns []string `cbor:"10,keyasint,omitempty"`
}

type sessionHead struct {
	Number uint64 `cbor:"1,keyasint"` // of the last session
	// Forgotten is the issue time of the newest token whose session has been deleted. Older tokens could be replays.
	Forgotten time.Time `cbor:"2,keyasint,omitzero"`
}

func subjectKey(issuer, subject string) []byte {
	sum := sha256.Sum256([]byte(issuer + "\x00" + subject))
	return append([]byte{keySubject}, sum[:]...)
}

func sessionOrderKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keySessionOrder}, number)
}

// PersonName converts a name from an identity provider to a valid operator ID, such as anna_example.org for
// anna@example.org.
func PersonName(claimed string) string {
	name := strings.Map(func(r rune) rune {
		if r == '+' || !api.ValidID("x"+string(r)) {
			return '_'
		}
		return r
	}, claimed)
	return cmp.Or(strings.TrimLeft(name[:min(len(name), maxPersonName)], ".-"), "person")
}

// personOf returns the person whom an issuer identifies by subject. For an unknown subject it returns a new person,
// with a name that no person or operator has ever had.
func personOf(get getter, issuer, subject, claimed string) (p personRow) {
	var name string
	if get(subjectKey(issuer, subject), &name) {
		get(idKey(keyPerson, name), &p)
		return p
	}
	p.ID = PersonName(claimed)
	for n := 2; p.ID == api.Founder || get(idKey(keyPerson, p.ID), &personRow{}) || get(idKey(keyOperator, p.ID), &Operator{}); n++ {
		p.ID = PersonName(claimed) + "-" + strconv.Itoa(n)
	}
	return p
}

// addSession stores a new session, and creates or updates the row of the person who has signed in. If the state then
// has too many sessions, it deletes the oldest one.
func (t *tx) addSession(a *admission) {
	s := &a.session
	var p personRow
	if !t.get(idKey(keyPerson, s.Person), &p) {
		p.CreatedAt = t.now
		t.put(subjectKey(a.issuer, s.Subject), s.Person)
	}
	first := p.CreatedAt
	last := p.ExpiresAt
	p.Operator = s.Operator
	p.ID = s.Person
	p.CreatedAt = first
	if last.After(p.ExpiresAt) {
		p.ExpiresAt = last
	}
	p.PresentName = truncate(cmp.Or(a.token.Text("preferred_username"), a.token.Text("name"), p.PresentName), maxSubject)
	p.PresentEmail = truncate(cmp.Or(a.token.Text("email"), p.PresentEmail), maxSubject)
	t.put(idKey(keyPerson, p.ID), p)

	var head sessionHead
	t.get(keySessionHead, &head)
	head.Number++
	t.put(idKey(keySession, s.ID), s)
	t.put(sessionOrderKey(head.Number), s.ID)
	var id string
	var oldest Operator
	if head.Number > keptSessions && t.get(sessionOrderKey(head.Number-keptSessions), &id) && t.get(idKey(keySession, id), &oldest) {
		if oldest.CreatedAt.After(head.Forgotten) {
			head.Forgotten = oldest.CreatedAt
		}
		t.delete(idKey(keySession, id))
		t.delete(sessionOrderKey(head.Number - keptSessions))
	}
	t.put(keySessionHead, head)
}

// endSession revokes a session. It does so even if the session has expired, because a compromised leader could set
// the time back.
func (t *tx) endSession(s Operator) {
	if s.RevokedAt.IsZero() {
		s.RevokedAt = t.now
		t.put(idKey(keySession, s.ID), s)
	}
}

// endProviderSessions ends the sessions of a provider.
func (t *tx) endProviderSessions(provider string) {
	for _, s := range allRows[Operator](t, keySession) {
		if s.Provider == provider {
			t.endSession(s)
		}
	}
}

// revokePerson ends the sessions of a person, and revokes the operators and enrolment tokens that the person has
// created. id is the person's name or the ID of a session. The result reports whether there is such a person.
func (t *tx) revokePerson(id string) bool {
	name, _, _ := strings.Cut(id, "+")
	var p personRow
	if !t.get(idKey(keyPerson, name), &p) {
		return false
	}
	p.RevokedAt = t.now
	p.NotBefore = t.now
	p.RevokedRuns = t.ciRunsOf(name)
	t.put(idKey(keyPerson, name), p)
	for _, s := range allRows[Operator](t, keySession) {
		if s.Person == name {
			t.endSession(s)
		}
	}
	for _, op := range allRows[Operator](t, keyOperator) {
		if op.Person == name && op.RevokedAt.IsZero() {
			op.RevokedAt = t.now
			t.put(idKey(keyOperator, op.ID), op)
		}
	}
	for _, row := range allRows[tokenRow](t, keyToken) {
		if row.Person == name {
			row.Token.Revoked = true
			t.put(idKey(keyToken, row.Token.ID), row)
		}
	}
	return true
}

// refuseSession returns an error if the request comes from a single sign-on session. It guards changes that would let
// a person keep access after being revoked. what describes the change.
func (t *tx) refuseSession(what string) *api.Error {
	if t.by.Provider == "" {
		return nil
	}
	return api.Errorf(api.CodeDenied, "%s has signed in, and so cannot %s", t.by.ID, what).WithHint("this needs an admin with a key: pass --credential FILE")
}

// checkSignInRestrictions refuses an operator whose name belongs to a person who signs in. If the request comes from a
// sign-in session, it also refuses every operator that is not a viewer.
func (t *tx) checkSignInRestrictions(op *api.Operator) *api.Error {
	if name, _, _ := strings.Cut(op.ID, "+"); t.get(idKey(keyPerson, name), &personRow{}) && !t.get(idKey(keyOperator, op.ID), &Operator{}) {
		return api.Errorf(api.CodeConflict, "%s is somebody who signs in", name).WithHint("choose another name")
	}
	if op.Role != api.OperatorViewer {
		return t.refuseSession("give anybody a key that makes changes")
	}
	return nil
}

// People returns everybody who has signed in, each with the role and the expiry of that person's last session.
func (m *Machine) People() (all []api.Operator) {
	for _, p := range readAll[personRow](m, keyPerson) {
		p.Name = p.PresentName
		p.Email = p.PresentEmail
		all = append(all, p.Operator)
	}
	return all
}

// LiveSessions returns the sessions that are valid at the time now, by person.
func (m *Machine) LiveSessions(now time.Time) map[string][]api.Operator {
	live := map[string][]api.Operator{}
	for _, s := range readAll[Operator](m, keySession) {
		if s.Live(now) {
			live[s.Person] = append(live[s.Person], s.Operator)
		}
	}
	return live
}

// UsableTokensOf returns the IDs of the enrolment tokens that a person has created, and that are still usable at the
// time now. If person is "", it returns the tokens that operators with a key have created.
func (m *Machine) UsableTokensOf(person string, now time.Time) (ids []string) {
	for _, row := range readAll[tokenRow](m, keyToken) {
		open := !row.Token.Revoked && row.Token.Used < row.Token.Seats && now.Before(row.Token.ExpiresAt)
		if open && row.Person == person {
			ids = append(ids, row.Token.ID)
		}
	}
	return ids
}

// renewsOthersCredential reports whether the request comes from a sign-in session and renews a credential that somebody else
// created.
func (t *tx) renewsOthersCredential(have *Operator) bool {
	renews := have.ID != "" && have.RevokedAt.IsZero()
	foreign := have.TakenOver || have.Person != t.by.Person
	inSession := t.by.Provider != ""
	return renews && foreign && inSession
}

// RevokedWithRenewer returns the IDs of the credentials that were revoked only because the person who last renewed
// them was revoked.
func (m *Machine) RevokedWithRenewer() (ids []string) {
	for _, op := range m.Operators() {
		if op.TakenOver && !op.RevokedAt.IsZero() {
			ids = append(ids, op.ID)
		}
	}
	return ids
}
