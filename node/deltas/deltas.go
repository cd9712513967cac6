// Package deltas makes the deltas with which machines rebuild packages, layers and lists. Of the nodes of a region, the
// one that is responsible for a file makes all deltas to it, and remembers which are of no use.
//
// It must never tell a caller about a delta unless the caller may have both of its versions.
package deltas

import (
	"context"
	"errors"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/containers/registry"
	"redflag/internal/deltas/archives"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/node/access"
	"redflag/node/mirror"
	"redflag/node/nodes"
	"redflag/node/replica"
	"redflag/node/web"
)

const (
	// requestWait is how long another node may take to answer.
	requestWait = 5 * time.Second
	// maxJobs bounds the deltas that are being made or wait for it, and jobTime the time for one.
	maxJobs = 1024
	jobTime = 2 * time.Hour
	// jobsPerAgent bounds those of one agent. Its further requests wait.
	jobsPerAgent = 32
	// retryAfter is how long an outcome counts that may change, such as a missing base.
	retryAfter = 15 * time.Second
	// An agent may cause deltas to files of bytesPerDay to be made, each MB of which takes about a second.
	bytesPerDay   = 2<<30 - 1
	minutesPerDay = 24 * 60
	// leastCharge is what a delta between small files counts as.
	leastCharge = 512 << 10
	// listGrowth is how many times as large a list is unpacked.
	listGrowth = 6
)

// Config configures Deltas. Every field is required.
type Config struct {
	Replica *replica.Replica
	Nodes   *nodes.Nodes
	Mirror  *mirror.Mirror
	// Installed calls each with the packages of the selected machines, each at least once.
	Installed func(selected func(agent string) bool, each func(*api.Package))
	// InstalledChanges reports that Installed may have other packages.
	InstalledChanges *backoff.Signal
	// SiteOf returns the site of an agent, or "" if it is not known.
	SiteOf func(agent string) string
	// FormOf returns the form in which an agent is going to request the deltas of packages.
	FormOf func(agent string) deltaproto.Form
	// Metered says that the node's own link may cost money.
	Metered bool
	Logger  hclog.Logger
}

// Deltas is the part of a node that makes deltas. It is safe for concurrent use.
type Deltas struct {
	cfg     Config
	log     hclog.Logger
	records records
	volumes web.Sources   // by bytes of results
	making  chan struct{} // held while a delta is made
	// endMaking ends the work on the last delta that was begun.
	endMaking atomic.Pointer[context.CancelCauseFunc]

	ctx  context.Context //nolint:containedctx // of the jobs, which outlive their requests
	stop context.CancelFunc
	work sync.WaitGroup

	mu   sync.Mutex
	jobs map[string]*job // by key
	// slim says that a machine without documentation has requested a delta.
	slim bool

	catalogMu sync.Mutex
	catalog   map[string]pkgbase.Package // what each file of the mirror is, by SHA-256; zero for no package

	indexes indexes

	archives *archives.Archives
	folder   archives.Folder

	bases bases
	ahead ahead
}

// job is a delta that is being made.
type job struct {
	agent  string // that has caused it; "" for none
	done   chan struct{}
	answer deltaproto.Answer // valid once done is closed
}

// New returns Deltas. The caller must call Run.
func New(cfg Config) *Deltas {
	d := &Deltas{
		cfg: cfg, log: cfg.Logger.Named("deltas"), records: records{cfg.Replica.Path("deltas")},
		making: make(chan struct{}, 1), jobs: map[string]*job{}, ahead: ahead{pairs: map[pair]outcome{}},
	}
	d.ctx, d.stop = context.WithCancel(context.Background())
	_ = os.RemoveAll(d.scratch()) // left by a crash; make fails if it is in the way
	d.openArchives()
	return d
}

// Run fetches earlier versions ahead. It returns when ctx has ended, and with it all work.
func (d *Deltas) Run(ctx context.Context) error {
	d.prefetch(ctx)
	d.mu.Lock()
	d.stop()
	d.mu.Unlock()
	d.work.Wait()
	return nil
}

// Routes returns the routes of this package.
func (d *Deltas) Routes() []web.Route {
	return []web.Route{
		web.On("POST "+deltaproto.Path, web.Agents, web.WithBody(d.Request)),
		web.On("POST "+deltaproto.PathIndex, web.Agents, web.WithBody(d.Index)),
		web.On("POST "+pathFind, web.Nodes, web.WithBody(d.MeshFind)),
		{Pattern: "POST " + pathForecast, Caller: web.Nodes, Handler: web.WithBody(d.MeshForecast), MaxBody: api.MaxPatchSet},
		{Pattern: "POST /v1/deltas/forecast", Caller: web.Runners, Handler: web.WithBody(d.Forecast), MaxBody: api.MaxPatchSet, Doc: web.Doc{
			ID: "forecastDeltas", Summary: "Make deltas for the packages of a patch set ahead, and say what machines of each region would fetch",
			In: api.PatchSet{}, Out: []api.DeltaForecast{},
		}},
	}
}

// Request answers an agent that this node serves when its delta is made, or after deltaproto.HoldTime.
func (d *Deltas) Request(r *http.Request, req deltaproto.Request) (any, error) {
	return d.answer(registry.Authorized(r), req)
}

func (d *Deltas) answer(ctx context.Context, req deltaproto.Request) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	caller := access.Identity(ctx)
	if !d.cfg.Nodes.Serves(caller.Region) {
		return nil, api.Errorf(api.CodeUnavailable, "node %s in region %s makes no deltas for region %s", d.cfg.Replica.ID, d.cfg.Replica.Region, caller.Region)
	}
	if a, err := d.relay(ctx, &req); !errors.Is(err, mirror.ErrNoSupplier) {
		return a, err
	}
	if err := d.granted(ctx, &req); err != nil {
		return nil, err
	}
	if req.Failed {
		return deltaproto.Answer{Outcome: deltaproto.Failed}, d.fail(ctx, &req)
	}
	if r, _ := d.records.find(&req); d.failedFor(&r, caller.ID) {
		return deltaproto.Answer{Outcome: deltaproto.Failed}, nil
	}
	if a, ok := d.known(&req); ok {
		return a, nil
	}
	if d.cfg.Mirror.OnDemand() && !d.cfg.Mirror.Complete(req.Result) { // it would fetch the whole file before anybody has paid for it
		return deltaproto.Answer{Outcome: deltaproto.NoBase}, nil
	}
	j, err := d.start(ctx, &req, caller.ID)
	if err != nil {
		return nil, err
	}
	select {
	case <-j.done:
		return j.answer, d.granted(ctx, &req) // the mirror knows only now whether it has fetched them for an image
	case <-time.After(deltaproto.HoldTime):
	case <-ctx.Done():
	}
	return deltaproto.Answer{Outcome: deltaproto.Pending}, nil
}

// relay asks this node's supplier for a delta. The mirror fetches it from there once a machine has paid for it.
func (d *Deltas) relay(ctx context.Context, req *deltaproto.Request) (a deltaproto.Answer, err error) {
	asking, cancel := context.WithTimeout(ctx, deltaproto.HoldTime+requestWait)
	defer cancel()
	err = d.cfg.Mirror.Relay(asking, req.Result.SHA256, deltaproto.Path, req, &a)
	if code := api.CodeOf(err); err != nil && (asking.Err() != nil || code == api.CodeUnavailable || code == api.CodeIndeterminate) {
		return deltaproto.Answer{Outcome: deltaproto.Pending}, nil // after an error the machine would pay for the whole file
	}
	return a, err
}

func (d *Deltas) granted(ctx context.Context, req *deltaproto.Request) error {
	if err := d.cfg.Mirror.Granted(ctx, req.Result); err != nil {
		return err
	}
	return d.cfg.Mirror.Granted(ctx, req.Base)
}

// known returns the recorded answer for a pair, unless its delta has been evicted.
func (d *Deltas) known(req *deltaproto.Request) (deltaproto.Answer, bool) {
	r, ok := d.records.find(req)
	// The mirror forgets that a file is private when it evicts the file.
	if !ok || r.Restricted && !req.Result.Restricted() || r.RestrictedBase && !req.Base.Restricted() {
		return deltaproto.Answer{}, false
	}
	if d.failedFor(&r, "") {
		return deltaproto.Answer{Outcome: deltaproto.Failed}, true
	}
	return r.Answer, r.Outcome != deltaproto.Ready || d.cfg.Mirror.Complete(r.Delta)
}

// keeper fetches a file to this node.
type keeper func(context.Context, api.Content) error

// start returns the job for a pair, and starts it on behalf of an agent, or for "" of this node. While the agent has too
// many, it returns a job that never ends.
func (d *Deltas) start(ctx context.Context, req *deltaproto.Request, agent string) (*job, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := keyOf(req) + " " + string(formOf(req))
	keep := d.cfg.Mirror.Keep
	if j := d.jobs[key]; j != nil {
		return j, nil
	}
	if agent != "" && d.jobsOfLocked(agent) >= jobsPerAgent {
		return &job{}, nil
	}
	if len(d.jobs) >= maxJobs || d.ctx.Err() != nil || agent != "" && !d.charge(agent, req) {
		return nil, api.Errorf(api.CodeRateLimited, "too many deltas are requested")
	}
	if agent != "" {
		keep = d.cfg.Mirror.KeepFor
	}
	j := &job{agent: agent, done: make(chan struct{})}
	d.jobs[key], d.slim = j, d.slim || req.Installed != nil && req.Installed.Slim
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobTime) // it keeps the caller
	stop := context.AfterFunc(d.ctx, cancel)                                //nolint:contextcheck // the work outlives the request, not the node
	d.work.Go(func() {
		defer cancel()
		defer stop()
		j.answer = d.make(ctx, req, keep)
		close(j.done)
		if j.answer.Outcome != deltaproto.Ready {
			select {
			case <-time.After(retryAfter):
			case <-ctx.Done():
			}
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.jobs, key)
	})
	return j, nil
}

// jobsOfLocked counts the unfinished jobs of an agent.
func (d *Deltas) jobsOfLocked(agent string) (n int) {
	for _, j := range d.jobs {
		select {
		case <-j.done:
		default:
			if j.agent == agent {
				n++
			}
		}
	}
	return n
}

// charge counts a delta against the day's volume of an agent, and reports whether that allows it. The sizes in a
// request are claims, which only a fetch checks.
func (d *Deltas) charge(agent string, req *deltaproto.Request) bool {
	size := int64(leastCharge)
	for _, c := range []api.Content{req.Result, req.Base} {
		item, _ := d.cfg.Mirror.Store().Get(c.SHA256)
		size = max(size, c.Size, item.Size)
	}
	if req.Unpacked {
		size = min(size, bytesPerDay) * listGrowth
	}
	return d.volumes.AllowN(agent, time.Now(), int(min(size, bytesPerDay)), bytesPerDay/minutesPerDay, bytesPerDay)
}
