package state

import (
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"redflag/api"
)

// Limits of a Batch. More records per entry would only increase the latency.
const (
	MaxBatchRecords = 256
	MaxBatchBytes   = 128 << 10 // the total size of all records
)

// Batch combines records that several callers proposed at about the same time, so
// that they share one log entry and one sync of the disk. The records are applied
// in order, each as if it were an entry of its own.
type Batch struct {
	Records []Record `cbor:"1,keyasint"`
}

// Record is one caller's part of a Batch: the encoded body of another entry type.
type Record struct {
	_    struct{} `cbor:",toarray"`
	Type EntryType
	Body cbor.RawMessage
}

// IsBatchable reports whether an entry type can be part of a Batch. Batchable types are those that agents cause
// frequently, and whose results do not depend on the log index.
func IsBatchable(typ EntryType) bool {
	return typ == TypeLease || typ == TypeReports || typ == TypeAnnounceChange || typ == TypeEndSoak || typ == TypeReplaceCommand
}

// EncodeRecord encodes value as one record of a Batch. It returns a CodeTooLarge error if value is too large for a
// Batch, and a CodeInvalid error if Apply could not decode the record.
func EncodeRecord(typ EntryType, value any) (Record, error) {
	b, ok := value.(body)
	if !ok || b.entryType() != typ || !IsBatchable(typ) {
		return Record{}, fmt.Errorf("encode record: %T is no batchable body of type %d", value, typ)
	}
	enc, err := marshal(value)
	if err != nil {
		return Record{}, err
	}
	if len(enc) > MaxBatchBytes {
		return Record{}, api.Errorf(api.CodeTooLarge, "a change of %d bytes does not fit into a batch", len(enc))
	}
	if !decodable(enc) {
		return Record{}, errNotStorable()
	}
	return Record{Type: typ, Body: enc}, nil
}

// DecodeBatch returns the records of an encoded Batch from another node, after
// checking that Apply can apply all of them.
func DecodeBatch(entry []byte) ([]Record, error) {
	if TypeOfEntry(entry) != TypeBatch {
		return nil, fmt.Errorf("%w: no batch", ErrCorrupt)
	}
	if err := checkSize(TypeBatch, len(entry)); err != nil {
		return nil, err
	}
	b, _, err := decodeRecords(entry[entryHeader:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return b.Records, nil
}

// batch is a Batch with decoded records.
type batch []body

func decodeBatch(b []byte) (body, error) {
	_, bodies, err := decodeRecords(b)
	return bodies, err
}

func decodeRecords(b []byte) (Batch, batch, error) {
	var raw Batch
	if err := unmarshal(b, &raw); err != nil {
		return raw, nil, err
	}
	if n := len(raw.Records); n == 0 || n > MaxBatchRecords {
		return raw, nil, fmt.Errorf("a batch of %d records", n)
	}
	out := make(batch, len(raw.Records))
	for i, r := range raw.Records {
		if !IsBatchable(r.Type) {
			return raw, nil, fmt.Errorf("type %d in a batch", r.Type)
		}
		var err error
		if out[i], err = bodies[r.Type](r.Body); err != nil {
			return raw, nil, err
		}
	}
	return raw, out, nil
}

func (Batch) entryType() EntryType { return TypeBatch }

// apply is never called. It exists only so that Batch implements body and can be encoded. Decoding yields the
// unexported type batch, which has the real apply.
func (Batch) apply(*tx) []*api.Error { panic("a Batch is decoded before it is applied") }

func (batch) entryType() EntryType { return TypeBatch }

// level returns the highest level that one of the records needs.
func (e batch) level() (level int) {
	for _, b := range e {
		level = max(level, levelOf(b))
	}
	return level
}

func (e batch) apply(t *tx) []*api.Error {
	var errs []*api.Error
	t.parts = make([]int, len(e))
	for i, b := range e {
		part := b.apply(t)
		t.parts[i] = len(part)
		errs = append(errs, part...)
	}
	return errs
}

// Split divides the result of a Batch into one result for each of its records.
func (r Result) Split() []Result {
	out := make([]Result, 0, len(r.Parts))
	rest := r.Errors
	for _, n := range r.Parts {
		n = min(n, len(rest))
		out = append(out, Result{Index: r.Index, Errors: rest[:n:n]})
		rest = rest[n:]
	}
	return out
}
