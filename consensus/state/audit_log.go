package state

import (
	"encoding/binary"
	"time"

	"redflag/api"
)

// maxAuditBytes limits the records of the audit log. Below LevelAccess, keptAudit limits their number instead.
const (
	maxAuditBytes = 256 << 20
	keptAudit     = 100_000
)

// expiredPerRequest is the largest number of old records that one entry deletes.
const expiredPerRequest = 1000

// maxDetail is the largest length of each text in an audit record, in bytes.
const maxDetail = 1024

// Audit appends records to the audit log. Their Seq, At, Prev and Hash are ignored.
type Audit struct {
	Records []api.AuditRecord `cbor:"1,keyasint"`
}

func (Audit) entryType() EntryType { return TypeAudit }

// node returns the node that the records are from, or "" if they name several.
func (e Audit) node() string {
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
		out[i] = t.audit(r)
	}
	return out
}

func (t *tx) audit(r api.AuditRecord) *api.Error {
	for _, s := range []*string{&r.Who, &r.Action, &r.Target, &r.Detail, &r.From, &r.Node, &r.CorrelationID} {
		if len(*s) > maxDetail {
			return api.Errorf(api.CodeInvalid, "a text of %d bytes is too long for the audit log", len(*s))
		}
	}
	var last api.AuditRecord
	t.get(keyAuditHead, &last)
	r.Seq, r.At, r.Prev = last.Seq+1, t.now, last.Hash
	r.Hash = r.Digest()
	t.put(keyAuditHead, r)
	if !t.uses(LevelAccess) {
		t.put(auditKey(r.Seq), r)
		if r.Seq > keptAudit {
			t.delete(auditKey(r.Seq - keptAudit))
		}
		return nil
	}
	span := t.auditSpan(r.Seq)
	b, err := marshal(r)
	t.fail(err)
	t.putBytes(auditKey(r.Seq), b)
	span.Bytes += int64(len(b))
	for span.Bytes > maxAuditBytes {
		if !t.dropAudit(&span, time.Time{}) {
			break
		}
	}
	t.put(keyAuditSpan, span)
	return nil
}

// auditSpan is the number of the oldest record, and the size of all.
type auditSpan struct {
	First uint64 `cbor:"1,keyasint"`
	Bytes int64  `cbor:"2,keyasint"`
}

// auditSpan returns the span of the log, whose next record has the number next. It measures a log of an earlier level.
func (t *tx) auditSpan(next uint64) (span auditSpan) {
	if t.get(keyAuditSpan, &span) {
		return span
	}
	span.First = next
	from, to := kindSpan(keyAudit)
	t.fail(scanRows(t.batch, from, to, func(key, value []byte) (bool, error) {
		span.First, span.Bytes = min(span.First, binary.BigEndian.Uint64(key[1:])), span.Bytes+int64(len(value))
		return true, nil
	}))
	return span
}

// dropAudit deletes the oldest record, unless there is none, or before is set and the record is not older.
func (t *tx) dropAudit(span *auditSpan, before time.Time) (dropped bool) {
	t.fail(viewRow(t.batch, auditKey(span.First), func(b []byte) error {
		var r api.AuditRecord
		err := unmarshal(b, &r)
		if dropped = before.IsZero() || r.At.Before(before); dropped {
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

// expireAudit deletes records that are older than api.SettingAuditAge. Only a signed request may call it: the
// operator's clock then confirms the time, with which a stolen leader could otherwise empty the log.
func (t *tx) expireAudit() {
	var span auditSpan
	if !t.get(keyAuditSpan, &span) {
		return
	}
	before := t.now.Add(-t.machine.index.clusterSettings().Duration(api.SettingAuditAge))
	for range expiredPerRequest {
		if !t.dropAudit(&span, before) {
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
	limit = page(limit)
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
