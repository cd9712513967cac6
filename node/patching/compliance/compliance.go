// Package compliance records which security updates machines have lacked and since when. From this history
// it produces statistics and the report for auditors.
//
// The leader compares each new scan with the one before, and node/observed copies the result to all
// nodes. This package must never count a machine as compliant unless a recent scan shows that it can
// see its security updates, has them, and runs them.
package compliance

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"redflag/api"
	"redflag/node/observed"
	"redflag/node/patching/advisories"
	"redflag/node/patching/inventory"
	"redflag/node/replica"
	"redflag/node/web"
)

const (
	maxReaders  = 2
	defaultDays = 90
	maxDays     = int(observed.Retention / (day * time.Second))
)

// Compliance records and serves the history. Every exported field is required. It is safe for
// concurrent use.
type Compliance struct {
	Replica    *replica.Replica
	Store      *observed.Store
	Inventory  *inventory.Inventory
	Advisories *advisories.Advisories
	// Current reports whether Store has what earlier leaders have recorded.
	Current func() bool
	// Commands calls f with the selected commands, including archived ones.
	Commands func(ctx context.Context, filter api.CommandList, f func(*api.Command)) error
	// Visible is that of package metadata. Only readers with a scope need it.
	Visible func(context.Context) func(name, version string) bool
	// Conditions gives the present conditions of machines. It is set later, because they depend on the history.
	Conditions Conditions
	Logger     hclog.Logger

	approved sync.Map               // keys of the approvals that are already stored
	reasoned atomic.Pointer[string] // key of the newest rollout that saveReasons has looked at

	missingUpdate replica.Memo[[2]uint64, map[string]time.Time] // by the positions of the state and of Store

	counting     sync.Mutex
	counts       []Count
	countedUntil time.Time

	stored     standingsCache
	reading    singleflight.Group // see present
	once       sync.Once
	readers    chan struct{} // one element for each request that reads the history
	notRunning atomic.Pointer[notRunning]
}

// Conditions is the part of package conditions that figures and reports show.
type Conditions interface {
	Groups(context.Context, api.Selector) []api.ConditionGroup
	Lookup(context.Context) func(*api.Agent) api.Condition
}

// readerPatience is how long a request waits for its turn.
const readerPatience = 30 * time.Second

// awaitTurn waits until fewer than maxReaders requests are reading the history. The caller must call done.
func (c *Compliance) awaitTurn(ctx context.Context) (done func(), err error) {
	c.once.Do(func() { c.readers = make(chan struct{}, maxReaders) })
	select {
	case c.readers <- struct{}{}:
		return func() { <-c.readers }, nil
	case <-time.After(readerPatience):
		return nil, api.Errorf(api.CodeRateLimited, "other requests are reading the history").WithHint("try again in a minute")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *Compliance) warnUnlessCurrent(ctx context.Context) {
	if !c.Current() {
		web.Warn(ctx, "node "+c.Replica.ID+" is still copying the history, so earlier fixes may be missing: ask another node with --server")
	}
}

// Routes returns the routes of this package.
func (c *Compliance) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/compliance", Caller: web.Operators, Sight: web.Scoped, Handler: c.Show, Doc: web.Doc{
			ID: "getCompliance", Summary: "The machines without missing security updates on each day, how long fixes took, and the machines beyond the limit",
			Out: api.Compliance{}, Query: []string{"select", "by", "days", "month", "limit_days", "only"},
		}},
		{Pattern: "GET /v1/report", Caller: web.Operators, Sight: web.Scoped, Handler: c.Report, Doc: web.Doc{
			ID: "getReport", Summary: "A report for auditors as a file: what was patched, what is missing and since when, who approved, and what failed",
			Media: "application/octet-stream", Query: []string{"select", "by", "days", "month", "limit_days", "format"},
		}},
		{Pattern: "GET /v1/acceptances", Caller: web.Operators, Sight: web.Scoped, Handler: c.ListExceptions, Doc: web.Doc{
			ID: "listAcceptances", Summary: "The decisions to live without updates that machines keep back, and the exclusions, also those that have ended",
			Out: []api.Acceptance{},
		}},
		{Pattern: "POST /v1/acceptances", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(c.Accept), Doc: web.Doc{
			ID: "createAcceptance", Summary: "Accept until a date that machines keep security updates back, or exclude packages",
			In: api.AcceptRequest{}, Out: api.Acceptance{},
		}},
		{Pattern: "DELETE /v1/acceptances/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: c.WithdrawException, Doc: web.Doc{
			ID: "withdrawAcceptance", Summary: "End an exception or an exclusion now",
		}},
	}
}

// Show returns the figures of a period.
func (c *Compliance) Show(r *http.Request) (any, error) {
	q, err := c.queryOf(r, time.Now())
	if err != nil {
		return nil, err
	}
	done, err := c.awaitTurn(r.Context())
	if err != nil {
		return nil, err
	}
	defer done()
	ctx := r.Context()
	if r.URL.Query().Get("only") == "days" {
		machines, err := c.machines(ctx, q)
		return dailyCounts(q, machines), err
	}
	var conditions []api.ConditionGroup
	var reading sync.WaitGroup
	if q.endsNow() {
		reading.Go(func() { conditions = c.Conditions.Groups(ctx, q.selector) })
	}
	machines, err := c.machines(ctx, q)
	c.noteUndone(machines, q, false)
	figures := summarize(q, machines)
	reading.Wait()
	figures.Conditions = conditions
	return figures, err
}

// period starts at the beginning of a day in UTC. Its end is inclusive.
type period struct{ from, to int64 }

func (p period) has(at int64) bool { return p.from <= at && at <= p.to }

func utc(at int64) time.Time { return time.Unix(at, 0).UTC() }

// query holds the parameters of a request.
type query struct {
	period
	now       time.Time
	selector  api.Selector
	label     string // the label to group machines by; empty to group them by region
	limitDays float64
}

// endsNow reports whether the period includes the present.
func (q query) endsNow() bool { return q.to == q.now.Unix() }

// limitDays returns the number of days after which a machine that lacks a security update is overdue.
func (c *Compliance) limitDays() float64 {
	return c.Replica.Settings().Duration(api.SettingSecurityAfter).Seconds() / day
}

func (c *Compliance) queryOf(r *http.Request, now time.Time) (q query, err error) {
	q.now = now
	if q.selector, err = web.SelectorOf(r); err != nil {
		return q, err
	}
	if by := r.URL.Query().Get("by"); by != "" && by != "region" {
		if q.label = strings.TrimPrefix(by, "label:"); q.label == by || !api.ValidID(q.label) {
			return q, api.Errorf(api.CodeInvalid, "machines cannot be grouped by %.40q", by).WithHint("use region or label:KEY")
		}
	}
	limit, err := daysOf(r, "limit_days", 0)
	if err != nil {
		return q, err
	}
	q.limitDays = cmp.Or(float64(limit), c.limitDays())
	if month := r.URL.Query().Get("month"); month != "" {
		q.period, err = monthOf(month, now)
		return q, err
	}
	days, err := daysOf(r, "days", defaultDays)
	q.period = period{from: (now.Unix()/day - int64(days-1)) * day, to: now.Unix()}
	return q, err
}

func daysOf(r *http.Request, name string, otherwise int) (int, error) {
	s := r.URL.Query().Get(name)
	if s == "" {
		return otherwise, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > maxDays {
		return 0, api.Errorf(api.CodeInvalid, "%s %.40q is out of range", name, s).WithHint("use 1 to %d", maxDays)
	}
	return n, nil
}

// monthOf returns the part of a month that has already passed.
func monthOf(s string, now time.Time) (period, error) {
	const layout = "2006-01"
	first, err := time.Parse(layout, s)
	if err != nil || first.After(now) || now.Sub(first) > observed.Retention {
		return period{}, api.Errorf(api.CodeInvalid, "%.40q is not a month of the last %d days", s, maxDays).WithHint("write a month such as %s", now.UTC().Format(layout))
	}
	return period{from: first.Unix(), to: min(now.Unix(), first.AddDate(0, 1, 0).Unix()-1)}, nil
}
