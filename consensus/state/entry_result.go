package state

import (
	"errors"

	"redflag/api"
)

// Result is the result of applying an entry. The leader sends it, encoded as CBOR,
// to the node that forwarded the proposal.
type Result struct {
	// Index is the log index of the entry.
	Index uint64 `cbor:"1,keyasint"`
	// Errors has one element per record of the entry; nil means that the record was
	// accepted. A refused record has changed nothing.
	Errors []*api.Error `cbor:"2,keyasint"`
	// Parts holds, for a Batch, the number of Errors that belong to each of its
	// records.
	Parts []int `cbor:"3,keyasint,omitempty"`
	// Outcomes lists the commands that the entry finished. It is not sent to other
	// nodes.
	Outcomes []Outcome `cbor:"-"`
}

// Err returns the first error of the result, or nil. It is meant for entries with one record.
func (r Result) Err() error {
	for _, e := range r.Errors {
		if e != nil {
			return e
		}
	}
	return nil
}

// singleResult wraps the error of an entry with a single record in a list. e may be nil.
func singleResult(e *api.Error) []*api.Error { return []*api.Error{e} }

// toAPIError converts err to an api.Error, and nil to nil.
func toAPIError(err error) *api.Error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	return api.Errorf(api.CodeInvalid, "%v", err)
}
