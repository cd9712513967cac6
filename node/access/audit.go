package access

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
	"redflag/node/replica"
	"redflag/node/web"
)

const (
	// maxAuditDetail is how much of a request stands in the audit log, in bytes.
	maxAuditDetail = 512
	// maxAuditText is the largest length of the other texts, in bytes.
	maxAuditText = 300
	// maxAuditQueue is the largest number of events that wait to be replicated.
	// Agents cause events, and must not be able to fill a node's memory.
	maxAuditQueue = 1000
)

// Stranger is the name in the audit log of callers that have not proved an identity.
const Stranger = "stranger"

// auditEvery is the least time between two entries. Events are collected meanwhile.
const auditEvery = 500 * time.Millisecond

// Audit writes the replicated audit log. It is safe for concurrent use.
type Audit struct {
	replica *replica.Replica
	log     hclog.Logger
	queue   auditQueue
	events  eventRates
	started time.Time
	logged  logMark // only LogApplied uses it, and Flush after it
}

// NewAudit returns an Audit. Events are only replicated while Run runs.
func NewAudit(r *replica.Replica, log hclog.Logger) *Audit {
	return &Audit{replica: r, log: log, started: time.Now()}
}

// record runs h and records the request. A signed change records itself. Any other request is recorded
// first, and h does not run if recording fails. An error from h is recorded too.
func (a *Audit) record(who string, r *http.Request, h web.Handler) (any, error) {
	rec := api.AuditRecord{
		Who: who, Action: text.Clip(r.Pattern, maxAuditText), Target: text.Clip(strings.TrimSuffix(r.URL.RequestURI(), "?"), maxAuditText), Detail: requestDetail(r),
		From: AuditedAddress(r), Node: a.replica.ID, CorrelationID: api.Correlation(r.Context()),
	}
	signed := replica.RequestOf(r.Context())
	if signed == nil {
		signed = &replica.Request{Recorded: true}
		if err := a.write(r.Context(), rec); err != nil {
			return nil, err
		}
	}
	out, err := h(r)
	if err != nil {
		rec.Detail = text.Clip("refused: "+secreturl.Redact(err.Error()), maxAuditDetail)
	}
	if err != nil || (!signed.Recorded && !signed.Repeat) {
		a.queue.put(rec)
	}
	return out, err
}

// requestDetail returns the beginning of a small body, or the size of a large one.
// No operator's request contains a secret, except for an uploaded payload, which is never
// logged.
func requestDetail(r *http.Request) string {
	if r.ContentLength == 0 {
		return ""
	}
	if r.ContentLength < 0 && api.IsStream(r) {
		return "a stream"
	}
	const longest = 8 * maxAuditDetail // more than is kept: a URL that is cut before its @ would show the password
	if r.ContentLength > longest || api.IsStream(r) {
		return fmt.Sprintf("%d bytes", r.ContentLength)
	}
	// This includes bodies of unknown length, which could otherwise avoid the log.
	ahead := bufio.NewReaderSize(r.Body, longest)
	b, _ := ahead.Peek(longest) // the handler gets the same error when it reads
	detail := text.Clip(secreturl.Redact(string(b)), maxAuditDetail)
	r.Body = struct {
		io.Reader
		io.Closer
	}{ahead, r.Body}
	return detail
}

// write appends records to the replicated audit log. If that fails, it logs them on this node.
func (a *Audit) write(ctx context.Context, records ...api.AuditRecord) error {
	_, err := a.replica.Propose(ctx, state.TypeAudit, state.Audit{Records: records})
	if err != nil {
		a.logRecords(ctx, records)
	}
	return err
}

// auditQueue contains the events that are not replicated yet.
type auditQueue struct {
	added backoff.Signal

	mu      sync.Mutex
	waiting []api.AuditRecord
	logged  int // how many of them are in the node's log
	dropped int
	// counted is when the number of dropped events was last taken. The next one is due after strangersEvery.
	counted time.Time
}

func (q *auditQueue) put(r api.AuditRecord) {
	defer q.added.Notify()
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) >= maxAuditQueue {
		q.dropped++
		return
	}
	q.waiting = append(q.waiting, r)
}

// drop counts an event that is not recorded.
func (q *auditQueue) drop() {
	defer q.added.Notify()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropped++
}

// due returns the time until there is something to take. ok is false if there will be nothing.
func (q *auditQueue) due() (in time.Duration, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 {
		return 0, true
	}
	return strangersEvery - time.Since(q.counted), q.dropped > 0
}

// take returns the first events, and the number of dropped ones if that is due or all is set.
func (q *auditQueue) take(all bool) (records []api.AuditRecord, dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	k := min(len(q.waiting), 100)
	records, q.waiting, q.logged = q.waiting[:k:k], q.waiting[k:], max(0, q.logged-k)
	if q.dropped > 0 && (all || time.Since(q.counted) >= strangersEvery) {
		dropped, q.dropped, q.counted = q.dropped, 0, time.Now()
	}
	return records, dropped
}

// unlogged returns the events that it has not returned before. They stay in the queue.
func (q *auditQueue) unlogged() []api.AuditRecord {
	q.mu.Lock()
	defer q.mu.Unlock()
	records := slices.Clone(q.waiting[q.logged:])
	q.logged = len(q.waiting)
	return records
}

// Later records something that has happened, without waiting until it is replicated.
func (a *Audit) Later(r *http.Request, who, action, target, detail string) {
	a.queue.put(api.AuditRecord{
		Who: text.Clip(who, maxAuditText), Action: text.Clip(action, maxAuditText), Target: text.Clip(target, maxAuditText), Detail: text.Clip(detail, maxAuditDetail),
		From: AuditedAddress(r), Node: a.replica.ID, CorrelationID: api.Correlation(r.Context()),
	})
}

// Event is Later for events that callers can cause as often as they like. Beyond a
// rate for each caller, and for all, it only counts them, so that a flood cannot push
// the operators' changes out of the log. Callers without an identity are told apart
// by address.
func (a *Audit) Event(r *http.Request, who, action, target, detail string) {
	a.event(r, who != Stranger, who, action, target, detail)
}

// event is Event for a caller that may have a name and yet cannot be revoked, because its credential has ended.
func (a *Audit) event(r *http.Request, revocable bool, who, action, target, detail string) {
	source := who
	if who == Stranger {
		source = web.SourceOf(r.RemoteAddr)
	}
	if now := time.Now(); !a.events.allow(source, now) || (!revocable && !a.events.strangers.AllowN(now, 1)) {
		a.queue.drop()
		return
	}
	a.Later(r, who, action, target, detail)
}

// Self records an action of this node itself.
func (a *Audit) Self(action, detail string) {
	a.queue.put(api.AuditRecord{Who: "node " + a.replica.ID, Action: action, Detail: text.Clip(detail, maxAuditDetail), Node: a.replica.ID})
}

// eventRates limits the events of each source, and of all together.
type eventRates struct {
	each web.Sources
	once sync.Once
	all  *rate.Limiter
	// strangers limits for the long run those who cannot be revoked, so that they cannot fill a year's log.
	strangers *rate.Limiter
}

const (
	eventsPerMinute = 6 // of one source
	eventBurst      = 2 * api.MaxIncidents
	eventsPerSecond = 5 // of all
	eventsBurst     = 500
	strangersEvery  = 10 * time.Minute
	strangersBurst  = 2000
)

func (e *eventRates) allow(who string, now time.Time) bool {
	e.once.Do(func() {
		e.all, e.strangers = rate.NewLimiter(eventsPerSecond, eventsBurst), rate.NewLimiter(rate.Every(strangersEvery), strangersBurst)
	})
	return e.each.Allow(who, now, eventsPerMinute, eventBurst) && e.all.AllowN(now, 1)
}

// Run replicates queued events until ctx ends. Without a leader they stay queued, and are logged.
func (a *Audit) Run(ctx context.Context) error {
	for round := range backoff.Rounds(ctx, a.replica.Pause(auditEvery), &a.queue.added) {
		in, pending := a.queue.due()
		if pending && in > 0 {
			round.Within(in)
		}
		if !pending || in > 0 {
			continue
		}
		round.Again()
		if a.replica.Leaderless() {
			a.logRecords(ctx, a.queue.unlogged())
		}
		if !a.replica.Cluster.HasLeader() {
			continue // each try would log the records again, on a ship for days
		}
		if _, err := a.writeAuditBatch(ctx, false); err != nil && ctx.Err() == nil {
			a.log.Warn("audit events not replicated yet", telemetry.KeyError, err)
		}
	}
	return nil
}

// Flush replicates the rest of the queue. Call it when no more events can occur. A node
// that has long been without a leader only logs the events.
func (a *Audit) Flush(ctx context.Context) error {
	defer a.logNew(ctx)
	if a.replica.Leaderless() {
		a.logRecords(ctx, a.queue.unlogged())
		return nil
	}
	for {
		if more, err := a.writeAuditBatch(ctx, true); !more || err != nil {
			return err
		}
	}
}

// writeAuditBatch replicates the first events of the queue, and reports whether there
// were any. If that fails, it queues them again.
func (a *Audit) writeAuditBatch(ctx context.Context, all bool) (bool, error) {
	records, dropped := a.queue.take(all)
	if dropped > 0 {
		records = append(records, api.AuditRecord{Who: "node " + a.replica.ID, Action: "audit events dropped", Detail: strconv.Itoa(dropped), Node: a.replica.ID})
	}
	if len(records) == 0 {
		return false, nil
	}
	err := a.write(ctx, records...)
	if err != nil {
		for _, r := range records {
			a.queue.put(r)
		}
	}
	return true, err
}

// List answers a page of the audit log, the oldest records first or the newest.
func (a *Audit) List(r *http.Request) (any, error) {
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	after := uint64(0)
	if s := r.URL.Query().Get("after"); s != "" {
		if after, err = strconv.ParseUint(s, 10, 64); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "after=%q is no sequence number", s)
		}
	}
	read := a.replica.State().AuditLog
	if r.URL.Query().Get("newest") == "true" {
		read = a.replica.State().AuditLogBefore
	}
	filter := api.AuditFilter{Who: r.URL.Query().Get("who"), Action: r.URL.Query().Get("action")}
	if filter.Since, err = web.Moment(r.URL.Query().Get("since")); err != nil {
		return nil, err
	}
	var records []api.AuditRecord
	for page := read(after, limit); len(page) > 0 && len(records) < limit; page = read(page[len(page)-1].Seq, limit) {
		for _, record := range page {
			if len(records) < limit && filter.Matches(&record) {
				record.Summary = record.Words()
				records = append(records, record)
			}
		}
	}
	return web.NewPage(records, limit, func(r api.AuditRecord) string { return strconv.FormatUint(r.Seq, 10) }), nil
}
