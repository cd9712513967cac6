package notify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// Notice is an event on its way to a destination.
type Notice struct {
	api.FleetEvent
	Cluster string `json:"cluster"`
	// Update means that the destination has received this event before, and the event is now resolved,
	// affects more agents, or is repeated.
	Update bool `json:"update"`
	// Reminder means that the event is repeated, because it is critical and still open.
	Reminder bool `json:"reminder,omitempty"`
	// Details has the lines of KindSummary.
	Details []string `json:"details,omitempty"`
}

// The kinds of event that come from this package and not from the cluster. Their ID is 0.
const (
	KindUnreachable api.EventKind = "cluster_unreachable"
	KindRefused     api.EventKind = "events_refused"
	KindSummary     api.EventKind = "summary"
	KindTest        api.EventKind = "test"
)

// Destination receives events.
type Destination interface {
	// Name identifies the destination and its record. It contains no secret.
	Name() string
	// Batch returns the largest number of notices for one call of Deliver.
	Batch() int
	// Deliver returns nil once the destination has accepted all notices.
	Deliver(ctx context.Context, notices []Notice) error
}

// forgetful is a Destination that needs all unresolved events again after each poll.
type forgetful interface {
	Remind(ctx context.Context, unresolved []Notice) error
}

// deliveryTimeout bounds one call of Deliver.
const deliveryTimeout = time.Minute

// Config configures a Notifier. Every field is required, except for those about a partner.
type Config struct {
	// Connect returns a client. It is called for each poll, so that a renewed credential and new
	// nodes are used without a restart.
	Connect      func() (*api.Client, error)
	Destinations []Destination
	// Dir is the directory that holds the records of the destinations.
	Dir string
	// Severity is the lowest severity that is passed on.
	Severity api.Severity
	// Interval is the time between two polls.
	Interval time.Duration
	// UnreachableAfter is how long polls may fail before the destinations are told; 0 for never.
	UnreachableAfter time.Duration
	// Partner is the operator of another notifier with the same recipients, or "". Standby means that the partner goes
	// first. See partner.go.
	Partner string
	Standby bool
	Logger  hclog.Logger
}

// Validate returns a CodeInvalid error for a configuration that cannot work.
func (c *Config) Validate() error {
	if len(c.Destinations) == 0 {
		return api.Errorf(api.CodeInvalid, "missing destination").WithHint("add --mail ADDRESS, --alertmanager URL or --exec COMMAND")
	}
	if c.Interval < 100*time.Millisecond {
		return api.Errorf(api.CodeInvalid, "an interval of %s is too short", c.Interval).WithHint("use 100ms or more, such as 30s")
	}
	if c.Partner != "" && !api.ValidID(c.Partner) {
		return api.Errorf(api.CodeInvalid, "%.40q is not the name of a credential", c.Partner).WithHint("list the names: redflag operator list")
	}
	return c.Severity.Validate()
}

// Notifier passes events on to its destinations.
type Notifier struct {
	cfg    Config
	relays []*relay
	// said and saidAt describe the last check-in.
	said   string
	saidAt time.Time
}

// Open reads and locks the records of the destinations. The caller must call Close.
func Open(cfg Config) (*Notifier, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	n := &Notifier{cfg: cfg}
	for _, to := range cfg.Destinations {
		rec, err := openRecord(cfg.Dir, to.Name())
		if err != nil {
			return nil, errors.Join(err, n.Close())
		}
		n.relays = append(n.relays, &relay{cfg: &n.cfg, to: to, record: rec})
	}
	return n, nil
}

// Close releases the records.
func (n *Notifier) Close() (err error) {
	for _, r := range n.relays {
		err = errors.Join(err, r.record.lock.Unlock())
	}
	return err
}

// Run polls until ctx ends. It logs a failure once, and tries again with each poll.
func (n *Notifier) Run(ctx context.Context) error {
	n.cfg.Logger.Info("passing events on", "destinations", len(n.relays), "interval", n.cfg.Interval.String(), "dir", n.cfg.Dir)
	for _, r := range n.relays {
		r.pollsAgain = n.cfg.Interval <= longestGathering/gatherPolls
	}
	for failure := ""; ctx.Err() == nil; backoff.Sleep(ctx, n.cfg.Interval) {
		for _, r := range n.relays {
			r.forgetFailuresBeforeSleep()
		}
		switch err := n.Poll(ctx); {
		case ctx.Err() != nil:
		case err != nil && err.Error() != failure:
			failure = err.Error()
			n.cfg.Logger.Error("events not passed on, trying again", telemetry.KeyError, failure)
		case err == nil && failure != "":
			failure = ""
			n.cfg.Logger.Info("passing events on again")
		}
	}
	return nil
}

// Poll passes on new events. A destination that fails does not hold up the others.
func (n *Notifier) Poll(ctx context.Context) error {
	client, err := n.cfg.Connect()
	if err == nil {
		defer client.HTTP.CloseIdleConnections()
	}
	errs := make([]error, len(n.relays))
	var group sync.WaitGroup
	for i, r := range n.relays {
		group.Go(func() {
			r.pollState = pollState{}
			if err != nil {
				errs[i] = r.unreachable(ctx, err)
			} else {
				errs[i] = r.poll(ctx, client)
			}
			errs[i] = errors.Join(errs[i], r.retryRefused(ctx), r.remind(ctx, client), r.summarize(ctx, client), r.checkMailServer(ctx), r.record.save())
			r.noteWork(errs[i])
		})
	}
	group.Wait()
	err = errors.Join(errs...)
	n.checkIn(ctx, client, err)
	return err
}

// Test checks that events can be read, and sends a test event to each destination. It uses no
// record, so it can run beside a Notifier.
func Test(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	client, err := cfg.Connect()
	if err != nil {
		return err
	}
	list, err := Read(ctx, client, 0, api.EventUnresolved, cfg.Severity)
	if err != nil {
		return err
	}
	summary := "this is a test of redflag notify"
	if cfg.Standby {
		summary += ", from the standby"
	}
	e := resolved(ownEvent(KindTest, api.SeverityInfo, time.Now(), summary))
	for _, to := range cfg.Destinations {
		err = errors.Join(err, send(ctx, to, []Notice{{FleetEvent: e, Cluster: list.Cluster}}))
	}
	return err
}

// send delivers notices. Cancelling ctx does not interrupt the delivery, because it would then be unknown whether
// the notices arrived.
func send(ctx context.Context, to Destination, notices []Notice) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deliveryTimeout)
	defer cancel()
	if err := to.Deliver(ctx, notices); err != nil {
		return fmt.Errorf("%s: %w", to.Name(), err)
	}
	return nil
}
