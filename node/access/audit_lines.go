package access

import (
	"context"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// Every node writes each record of the audit log to its own log, from where it can be exported. The node that has
// received a request must not be the only one to do that: it may be the stolen one.

const (
	// fileLogMark holds the logMark, so that a restart neither repeats nor skips records.
	fileLogMark = "audit-logged.json"
	maxLogMark  = 1 << 10
	logPage     = 500
	// clockSlack covers the difference between this node's clock and the leader's, which dates the records.
	clockSlack = time.Minute
)

// logMark is the last record that is in this node's log.
type logMark struct {
	Seq  uint64 `json:"seq"`
	Hash string `json:"hash"`
}

// LogApplied logs the records that this node applies, until ctx ends.
func (a *Audit) LogApplied(ctx context.Context) error {
	_ = durable.ReadJSON(a.markFile(), maxLogMark, &a.logged) // without it, logNew goes by the time
	for range a.replica.Rounds(ctx, auditEvery) {
		a.logNew(ctx)
	}
	return nil
}

func (a *Audit) markFile() string { return filepath.Join(a.replica.DataDir, fileLogMark) }

// logNew logs the records after the mark. If the audit log does not have the marked record, as on a new or
// restored node, it logs those since the start of the node.
func (a *Audit) logNew(ctx context.Context) {
	read := a.replica.State().AuditLog
	head := a.replica.State().AuditLogBefore(0, 1)
	if len(head) == 0 || head[0].Hash == a.logged.Hash {
		return
	}
	after, since := a.logged.Seq, time.Time{}
	if marked := read(max(after, 1)-1, 1); len(marked) == 0 || marked[0].Hash != a.logged.Hash {
		after, since = 0, a.started.Add(-clockSlack)
	}
	for page := read(after, logPage); len(page) > 0; page = read(a.logged.Seq, logPage) {
		for i := range page {
			if !page[i].At.Before(since) {
				a.logRecords(ctx, page[i:i+1])
			}
		}
		a.logged = logMark{page[len(page)-1].Seq, page[len(page)-1].Hash}
	}
	if err := durable.WriteJSON(a.markFile(), a.logged); err != nil {
		a.log.Warn("audit records may be logged again after a restart", telemetry.KeyError, err)
	}
}

// logRecords writes a line for each record. One that is not replicated has the number 0.
func (a *Audit) logRecords(ctx context.Context, records []api.AuditRecord) {
	for _, r := range records {
		log := a.log
		if r.CorrelationID != "" {
			log = telemetry.For(api.WithCorrelation(ctx, r.CorrelationID), log)
		}
		log.Info("audit", "seq", r.Seq, "who", r.Who, "action", r.Action, "target", r.Target, "from", r.From, "detail", r.Detail, "via", r.Node)
	}
}
