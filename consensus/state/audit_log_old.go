package state

import "redflag/api"

// keptAudit is the maximum number of audit records below LevelAccess.
const keptAudit = 100_000

// putAuditByCount stores an audit record below LevelAccess, and deletes the oldest one if there are too many.
func (t *tx) putAuditByCount(r api.AuditRecord) {
	t.put(auditKey(r.Seq), r)
	if r.Seq > keptAudit {
		t.delete(auditKey(r.Seq - keptAudit))
	}
}
