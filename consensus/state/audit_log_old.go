package state

import "redflag/api"

// keptAudit is the maximum number of audit records while the cluster's log level is below LevelAccess (older
// versions).
const keptAudit = 100_000

// putAuditByCount stores an audit record, and deletes the oldest record if there are too many. It is used while the
// cluster's log level is below LevelAccess (older versions).
func (t *tx) putAuditByCount(r api.AuditRecord) {
	t.put(auditKey(r.Seq), r)
	if r.Seq > keptAudit {
		t.delete(auditKey(r.Seq - keptAudit))
	}
}
