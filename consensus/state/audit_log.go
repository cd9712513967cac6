package state

import (
	"encoding/binary"
	"time"

	"redflag/api"
)

// maxAuditBytes limits the total size of the audit log.
const maxAuditBytes = 256 << 20

// expiredPerRequest is the largest number of old records that one entry deletes.
const expiredPerRequest = 1000

// maxDetail is the largest length of each text in an audit record, in bytes.
const maxDetail = 1024

// Audit appends records to the audit log. Their Seq, At, Prev and Hash are ignored.
type Audit struct {
	Records []api.AuditRecord `cbor:"1,keyasint"`
}

func (Audit) entryType() EntryType { return TypeAudit }

// authorNode returns the node that wrote all the records, or "" if they come from different nodes.
func (e Audit) authorNode() string {
	for _, r := range e.Records {
		if r.Node != e.Records[0].Node {
			return ""
		}
	}
	if len(e.Records) == 0 {
		return ""
	}
	return e.Records[0].Node
}

func (e Audit) apply(t *tx) []*api.Error {
	out := make([]*api.Error, len(e.Records))
	for i, r := range e.Records {
		r.Signed = false
		out[i] = t.appendAuditRecord(r)
	}
	return out
}

func (t *tx) appendAuditRecord(r api.AuditRecord) *api.Error {
	for _, s := range []*string{&r.Who, &r.Action, &r.Target, &r.Detail, &r.From, &r.Node, &r.CorrelationID} {
		if len(*s) > maxDetail {
			return api.Errorf(api.CodeInvalid, "a text of %d bytes is too long for the audit log", len(*s))
		}
	}
	var last api.AuditRecord
	t.get(keyAuditHead, &last)
	r.Seq = last.Seq + 1
	r.At = t.now
	r.Prev = last.Hash
	r.Hash = r.Digest()
	t.put(keyAuditHead, r)
	span := t.loadAuditSpan(r.Seq)
	b, err := marshal(r)
	t.fail(err)
	t.putBytes(auditKey(r.Seq), b)
	span.Bytes += int64(len(b))
	for span.Bytes > maxAuditBytes {
		if !t.dropOldestAudit(&span, time.Time{}) {
			break
		}
	}
	t.put(keyAuditSpan, span)
	return nil
}

// auditSpan holds the sequence number of the oldest audit record, and the total size of all records.
type auditSpan struct {
	First uint64 `cbor:"1,keyasint"`
	Bytes int64  `cbor:"2,keyasint"`
}

// loadAuditSpan returns the first sequence number and the size of the audit log. If these two values are not stored
// yet, it computes them from the records. next is the sequence number of the next record.
func (t *tx) loadAuditSpan(next uint64) (span auditSpan) {
	if t.get(keyAuditSpan, &span) {
		return span
	}
	span.First = next
	from, to := kindSpan(keyAudit)
	t.fail(scanRows(t.batch, from, to, func(key, value []byte) (bool, error) {
		span.First = min(span.First, binary.BigEndian.Uint64(key[1:]))
		span.Bytes = span.Bytes + int64(len(value))
		return true, nil
	}))
	return span
}

// dropOldestAudit deletes the oldest audit record, and reports whether it did. If before is not zero, it only deletes
// a record that is older than that.
func (t *tx) dropOldestAudit(span *auditSpan, before time.Time) (dropped bool) {
	t.fail(viewRow(t.batch, auditKey(span.First), func(b []byte) error {
		var r api.AuditRecord
		err := unmarshal(b, &r)
		dropped = before.IsZero() || r.At.Before(before)
		if dropped {
			span.Bytes -= int64(len(b))
		}
		return err
	}))
	if dropped {
		t.delete(auditKey(span.First))
		span.First++
	}
	return dropped && t.err == nil
}

// expireAudit deletes records that are older than api.SettingAuditAge. Call it only while applying an operator's
// signed request, because the request's timestamp confirms the leader's clock. Otherwise a compromised leader could
// empty the log by setting its clock forward.
func (t *tx) expireAudit() {
	var span auditSpan
	if !t.get(keyAuditSpan, &span) {
		return
	}
	before := t.now.Add(-t.machine.index.clusterSettings().Duration(api.SettingAuditAge))
	for range expiredPerRequest {
		if !t.dropOldestAudit(&span, before) {
			break
		}
	}
	t.put(keyAuditSpan, span)
}

func auditKey(seq uint64) []byte { return binary.BigEndian.AppendUint64([]byte{keyAudit}, seq) }

// AuditLog returns up to limit records after a sequence number, oldest first.
func (m *Machine) AuditLog(after uint64, limit int) []api.AuditRecord {
	_, to := kindSpan(keyAudit)
	return m.auditLog(auditKey(after+1), to, limit, (*rows).First, (*rows).Next)
}

// AuditLogBefore returns up to limit records before a sequence number, newest
// first. 0 starts at the end of the log.
func (m *Machine) AuditLogBefore(before uint64, limit int) []api.AuditRecord {
	from, to := kindSpan(keyAudit)
	if before > 0 {
		to = auditKey(before)
	}
	return m.auditLog(from, to, limit, (*rows).Last, (*rows).Prev)
}

func (m *Machine) auditLog(from, to []byte, limit int, begin, step func(*rows) bool) []api.AuditRecord {
	limit = clampPageSize(limit)
	it, err := m.rows(from, to)
	if err != nil {
		return nil
	}
	var out []api.AuditRecord
	for ok := begin(it); ok && len(out) < limit; ok = step(it) {
		var r api.AuditRecord
		if err := unmarshal(it.Value(), &r); err != nil {
			m.fail(err)
			break
		}
		out = append(out, r)
	}
	m.fail(it.Close())
	return out
}
