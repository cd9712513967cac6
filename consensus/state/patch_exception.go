package state

import (
	"slices"
	"time"

	"redflag/api"
)

const (
	day = 24 * time.Hour
	// longestException is the longest duration of an exception, so that somebody reviews each one once a year.
	longestException = 366 * day
	// exceptionKept is how long an exception is kept after its end, because compliance reports reach back that far.
	exceptionKept = 400 * day
	// The exceptions are limited in number and size, because they are all stored in one row and sent in one response.
	maxExceptions    = 400
	maxExceptionSize = 2000 // bytes
)

// Accept records an exception: an operator's decision that some machines may lack some updates.
type Accept struct {
	Request api.AcceptRequest `cbor:"1,keyasint"`
	By      string            `cbor:"2,keyasint"`
}

func (Accept) entryType() EntryType { return TypeAccept }

func (e Accept) apply(t *tx) []*api.Error { return singleResult(e.accept(t)) }

func (e Accept) accept(t *tx) *api.Error {
	if err := e.Request.Validate(); err != nil {
		return api.Errorf(api.CodeInvalid, "%v", err)
	}
	if encoded, err := marshal(e); err != nil || len(encoded) > maxExceptionSize {
		return api.Errorf(api.CodeInvalid, "the exception is longer than %d bytes", maxExceptionSize).WithHint("select the machines by a label")
	}
	if err := e.checkEnd(t.now); err != nil {
		return err
	}
	var all []api.Acceptance
	t.get(keyExceptions, &all)
	next := api.Acceptance{AcceptRequest: e.Request, ID: 1, By: e.By, From: t.now.Truncate(time.Second)}
	if len(all) > 0 {
		next.ID = all[len(all)-1].ID + 1
	}
	all = slices.DeleteFunc(all, func(a api.Acceptance) bool { return a.EndedAt(t.now) && t.now.Sub(a.Until) > exceptionKept })
	if len(all) >= maxExceptions {
		return api.Errorf(api.CodeConflict, "the cluster has %d exceptions, which it keeps for reports", maxExceptions).
			WithHint("each is removed 400 days after its end; accept several packages and machines at a time")
	}
	t.put(keyExceptions, append(all, next))
	if next.Exclude {
		t.putExclusions(append(slices.Clone(t.machine.index.exclusions.InForce), next))
	}
	return nil
}

func (e Accept) checkEnd(now time.Time) *api.Error {
	left := e.Request.Until.Sub(now)
	switch {
	case !e.Request.Exclude && (left <= 0 || left > longestException):
		return api.Errorf(api.CodeInvalid, "an exception must end in the future, and within a year").WithHint("choose another date with --until")
	case left <= 0 && !e.Request.Until.IsZero():
		return api.Errorf(api.CodeInvalid, "an exclusion must end in the future").WithHint("choose another date, or leave out --until")
	}
	return nil
}

// WithdrawException ends an exception now.
type WithdrawException struct {
	ID int    `cbor:"1,keyasint"`
	By string `cbor:"2,keyasint"`
}

func (WithdrawException) entryType() EntryType { return TypeWithdrawException }

func (e WithdrawException) apply(t *tx) []*api.Error {
	var all []api.Acceptance
	t.get(keyExceptions, &all)
	i := slices.IndexFunc(all, func(a api.Acceptance) bool { return a.ID == e.ID })
	if i < 0 {
		return singleResult(api.Errorf(api.CodeNotFound, "there is no exception %d", e.ID).WithHint("list them: redflag patches accept"))
	}
	if !all[i].EndedAt(t.now) {
		all[i].Until = t.now.Truncate(time.Second)
		all[i].WithdrawnBy = e.By
		t.put(keyExceptions, all)
		t.endExclusions(func(a api.Acceptance) bool { return a.ID == e.ID })
	}
	return singleResult(nil)
}

// Exceptions returns all exceptions, also those that have ended, oldest first.
func (m *Machine) Exceptions() []api.Acceptance {
	all := []api.Acceptance{}
	m.read(keyExceptions, &all)
	return all
}
