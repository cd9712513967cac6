package poll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/identity"
	"redflag/agent/cluster/nodes"
	"redflag/agent/execute"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/swarm"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/agent/status"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/shortpoll"
	"redflag/internal/wire/waits"
	"redflag/trust/pki"
)

const (
	// pollGap is the minimum time between two polls.
	pollGap = 200 * time.Millisecond
	// pollDefault is the time between polls if the node does not name one.
	pollDefault = time.Minute
	// pollLimit bounds the time that a node can name.
	pollLimit = 36 * time.Hour
	// openingSpread is the time within which agents poll when their machines' own windows open.
	openingSpread = 30 * time.Second
	// spreadLimit bounds the time for which a node can delay the first poll.
	spreadLimit = 5 * time.Minute
	// doubtAfter is the number of network timeouts without an answer from any node after
	// which the agent doubts what it knows about the cluster. doubtInterval is how often it
	// looks for a second opinion while nodes answer.
	doubtAfter    = 40
	doubtInterval = time.Hour
)

// Config configures a Poller. Fields are required unless their comment says otherwise.
type Config struct {
	ID       string // of the agent
	Version  string // of the binary
	Client   *nodes.Client
	Journal  *journal.Journal
	Versions *versions.Store
	Limits   *swarm.Limits
	Logs     *Logs      // nil if the log stays on this machine
	Link     *link.Link // optional
	Settings api.AgentSettings
	// StartSpread comes from the last poll before this start.
	StartSpread api.Duration
	// Save writes what the agent needs from the last poll at its next start.
	Save func(nodes.LastPoll) error
	// Requests lets parts that exist before the Poller request a poll. It is optional.
	Requests Requests
	// OnFirstPoll is called after the first successful poll.
	OnFirstPoll func()
	// OnAnswer is called with each answer and its node, for work that rides on polls. It must not block, and is optional.
	OnAnswer func(api.NodeAddr, *api.PollResponse)
	// Signed returns the versions of the metadata that the agent trusts. It is optional.
	Signed func() api.SignedVersions
	// StartedBy is that of api.PollRequest.
	StartedBy string
	// Sharing adds to the report of Link, which it requires. It is optional.
	Sharing func(context.Context, *api.Link)
	// BeforeCommands sees each answer before its commands begin. It is optional.
	BeforeCommands func(*api.PollResponse)
	// Seeding is optional. It returns the info hashes each time.
	Seeding func() *api.Seeding
	// Windows are the machine's own maintenance windows, if it has any.
	Windows []api.Window
	// Readiness reports whether the machine can take a change now.
	Readiness  func() *api.Readiness
	Swarms     func() []api.SwarmMember
	Membership *identity.Membership
	Rejoiner   *identity.Rejoiner // nil while credentials cannot be stored
	Clock      *identity.Clock
	// Credentials are the key and certificate of this agent.
	Credentials *pki.Credentials
	// Machine returns the facts that signed constraints are checked against.
	Machine func() (api.Machine, error)
	Logger  hclog.Logger
}

// Poller polls the nodes for commands, and sends reports.
type Poller struct {
	// Executor carries out the commands. It must be set before Run.
	Executor *execute.Executor

	cfg        Config
	client     *nodes.Client
	journal    *journal.Journal
	membership *identity.Membership
	log        hclog.Logger
	pollNow    Requests
	polled     chan struct{} // closed after the first successful poll
	firstPoll  sync.Once

	mu        sync.Mutex // for the fields of a request, which the test of a new binary also builds
	contact   status.Contact
	lastIndex uint64
	cutOff    bool // what the last answer said
	settings  api.AgentSettings
	spread    api.Duration
	renewedAt time.Time // last renewal of a certificate that was not valid yet

	// Only Run and what it calls use these.
	sender     shortpoll.Sender
	seeded     string       // the digest of the seeded payloads that a node has
	from       api.NodeAddr // the node that has answered last
	answeredAt time.Time    // when any node has answered, or when the agent last doubted
	doubtedAt  time.Time
	loggedAt   time.Time // when the log was last sent
}

// New returns a Poller. Call Run to start it.
func New(cfg Config) *Poller {
	if cfg.Requests == nil {
		cfg.Requests = NewRequests()
	}
	cfg.Requests.forget() // the first poll follows anyway, but may have to wait
	return &Poller{
		cfg: cfg, client: cfg.Client, journal: cfg.Journal, membership: cfg.Membership, log: cfg.Logger, settings: cfg.Settings,
		spread: cfg.StartSpread, pollNow: cfg.Requests, polled: make(chan struct{}),
	}
}

// WaitPolled returns after the first successful poll, or with an error when ctx ends.
func (p *Poller) WaitPolled(ctx context.Context) error {
	select {
	case <-p.polled:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// renewalInterval is the minimum time between two such renewals.
const renewalInterval = time.Hour

// RequestPoll requests a poll at once.
func (p *Poller) RequestPoll() { p.pollNow.Poll() }

// Run polls until ctx ends, or returns ErrMoved.
func (p *Poller) Run(ctx context.Context) error {
	region := p.cfg.Credentials.Identity().Region
	var retry retries
	if wait := p.startDelay(); wait > 0 {
		p.log.Info("first poll waits, because many agents may have started at once", "wait", wait.Round(time.Millisecond).String())
		if !p.waitForNext(ctx, wait, p.pollNow) {
			return nil
		}
	}
	p.answeredAt, p.doubtedAt = time.Now(), time.Now()
	for {
		wait, err := p.poll(ctx)
		p.noteContact(err)
		p.doubt(ctx, err == nil)
		if p.cfg.Rejoiner != nil && p.cfg.Rejoiner.AfterPoll(ctx, err) {
			p.client.Close()
			retry = retries{}
		}
		early := p.pollNow
		if err != nil {
			p.Executor.Unanswered()
			p.cfg.Link.Unanswered()
			wait = retry.next(err, p.idleInterval())
			early = nil // new reports do not shorten the wait after an error
			if ctx.Err() == nil {
				p.log.Warn("poll failed", telemetry.KeyError, err, "wait", wait.Round(time.Millisecond).String())
			}
		} else {
			retry = retries{}
		}
		if p.cfg.Credentials.Identity().Region != region {
			return ErrMoved
		}
		if !p.waitForNext(ctx, wait, early) {
			return nil
		}
	}
}

// idleInterval returns the setting poll.idle, or 0 while the agent has commands or results.
func (p *Poller) idleInterval() time.Duration {
	held, _ := p.journal.Held() // the poll has logged an error
	reports, _ := p.journal.Reports(1)
	if len(held) > 0 || (len(reports) > 0 && reports[0].CommandID != "") {
		return 0
	}
	return p.cfg.Limits.Settings().Duration(api.SettingPollIdle)
}

// startDelay returns the time until the first poll. When the power comes back in a region, all its
// agents start in the same second. An agent with a command does not wait: it has restarted for an
// update, and an operator waits for the result.
func (p *Poller) startDelay() time.Duration {
	if held, err := p.journal.Held(); err != nil || len(held) > 0 || p.cfg.StartSpread <= 0 {
		return 0
	}
	return rand.N(min(time.Duration(p.cfg.StartSpread), spreadLimit))
}

// ErrMoved says that the agent has a certificate for another region, and must start all its parts
// again.
var ErrMoved = errors.New("the agent was moved to another region")

// doubt undoes what a single node has said if that cuts the agent off from the others: its
// changes of trust, and its index of the log.
func (p *Poller) doubt(ctx context.Context, answered bool) {
	now := time.Now()
	switch {
	case answered:
		p.answeredAt = now
		if now.Sub(p.doubtedAt) < doubtInterval {
			return
		}
	case now.Sub(p.answeredAt) < doubtAfter*p.client.Timeout:
		return
	default:
		p.answeredAt = now
		p.mu.Lock()
		p.lastIndex = 0
		p.mu.Unlock()
	}
	p.doubtedAt = now
	reconnect, err := p.membership.GoBack(ctx, p.client.Nodes.Ranked(), answered)
	if err != nil {
		p.log.Error("restoring the previous trust failed", telemetry.KeyError, err)
	}
	if reconnect {
		p.client.Close()
	}
}

// waitForNext waits for the next poll. It reports whether ctx is still alive.
func (p *Poller) waitForNext(ctx context.Context, d time.Duration, early <-chan struct{}) bool {
	tooSoon := p.cfg.Limits.Pace()
	if !backoff.Sleep(ctx, pollGap) {
		return false
	}
	t := time.NewTimer(max(0, d-pollGap))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-early:
			return true
		case <-t.C:
		}
		if !tooSoon() || !p.mayRest(d) {
			return true
		}
		t.Reset(time.Second)
	}
}

// poll sends one request to the best node that answers. It returns the time until the
// next poll.
func (p *Poller) poll(ctx context.Context) (time.Duration, error) {
	req, more, err := p.Request()
	if err != nil {
		return 0, err
	}
	req.Link = p.cfg.Link.Report()
	if p.cfg.Sharing != nil {
		p.cfg.Sharing(ctx, req.Link)
	}
	if req.Seeding = p.seeding(); req.Seeding != nil && req.Seeding.Digest == p.seeded {
		req.Seeding.InfoHashes = nil
	}
	var resp api.PollResponse
	if !time.Now().Before(p.cfg.Credentials.ValidUntil()) {
		if err := p.membership.RenewCertificate(ctx, p.client.Nodes); err != nil {
			return 0, err
		}
	}
	if err := p.Exchange(ctx, req, &resp); err != nil {
		// The certificate is not valid yet. Either the clock of the node that issued it
		// was ahead, or this machine's clock is behind. The second case would repeat at
		// every poll, hence the limit.
		if p.cfg.Clock.Now().Before(p.cfg.Credentials.ValidFrom()) && time.Since(p.renewedAt) > renewalInterval {
			p.renewedAt = time.Now()
			return 0, errors.Join(err, p.membership.RenewCertificate(ctx, p.client.Nodes))
		}
		return 0, err
	}
	p.log.Debug("poll answered", "index", resp.Index)
	p.firstPoll.Do(func() {
		close(p.polled)
		p.cfg.OnFirstPoll()
	})
	p.cfg.Link.Answered(req.Link, resp.Allowance)                         // before the commands that it applies to
	if err := p.handleReply(ctx, req, &resp); install.IsUnwritable(err) { // the node repeats its reply
		p.log.Warn("reply not stored: the disk is full or read-only", telemetry.KeyError, err)
	} else if err != nil {
		return 0, err
	}
	if !p.cfg.Link.Current().Low && !p.logsWait(req.Activity) {
		p.loggedAt = time.Now()
		p.cfg.Logs.wake()
	}
	if p.cfg.OnAnswer != nil {
		p.cfg.OnAnswer(p.from, &resp)
	}
	if req.Seeding != nil {
		if p.seeded = req.Seeding.Digest; resp.WantsSeeding && req.Seeding.InfoHashes == nil {
			p.seeded, more = "", true
		}
	}
	switch {
	case p.client.Nodes.Polled(p.from, resp.CutOff): // no change goes ahead unannounced before the other nodes were tried
		p.log.Warn("node is cut off from its cluster: unless another node answers, results wait here and no commands come", telemetry.KeyNode, p.from.ID)
		p.RequestPoll()
	case resp.CutOff:
		p.Executor.Unanswered()
	case more:
		p.RequestPoll()
	}
	p.client.Polled()
	return p.untilOwnWindow(nextPoll(resp.NextPoll)), nil
}

func (p *Poller) seeding() *api.Seeding {
	if p.cfg.Seeding == nil {
		return nil
	}
	return p.cfg.Seeding()
}

// untilOwnWindow shortens a wait so that it ends when the machine's own window opens.
func (p *Poller) untilOwnWindow(wait time.Duration) time.Duration {
	if len(p.cfg.Windows) == 0 {
		return wait
	}
	here, _ := p.cfg.Machine() // an error is about its labels
	windows := waits.InZone(p.cfg.Windows, here.Zone)
	open := func(at time.Time) bool { return api.WindowsOpen(windows, at) }
	if now := time.Now(); !open(now) {
		return min(wait, backoff.Until(now, wait, open)+rand.N(openingSpread))
	}
	return wait
}

// Exchange tries the nodes in order until one answers. It treats a node that is too old, or whose clock is wrong,
// as down. If the clocks of all nodes seem wrong, it is this machine's clock that is wrong, and
// the last answer counts.
func (p *Poller) Exchange(ctx context.Context, req *api.PollRequest, resp *api.PollResponse) error {
	var untimely *api.PollResponse
	var from api.NodeAddr
	var behind, tooOld error // these say more than that the nodes after them are down
	err := p.client.Try(ctx, nodes.AnyFailure, func(ctx context.Context, n api.NodeAddr, c *api.Client) error {
		p.from = n
		request := func(ctx context.Context) error {
			*resp = api.PollResponse{}
			if err := p.sender.Poll(ctx, p.client.ForPolls(n, c), "/v1/agents/"+p.cfg.ID+"/poll", req, resp); err != nil {
				if api.CodeOf(err) == api.CodeBehind {
					behind = err
				}
				return err
			}
			if resp.Protocol < protocol.LowestNode {
				tooOld = nodeTooOld(n)
				return tooOld
			}
			err := p.membership.CheckTime(resp.Commands)
			if err != nil {
				answer := *resp
				untimely, from = &answer, n
			}
			return err
		}
		if len(req.Reports) > 0 || slices.ContainsFunc(req.Progress, func(p api.Progress) bool { return p.Change != nil }) {
			return request(ctx) // the time would include a commit of the cluster
		}
		return p.client.Measure(ctx, n, request)
	})
	if err != nil && untimely != nil {
		*resp, p.from = *untimely, from
		return nil
	}
	if api.CodeOf(err) == api.CodeUnavailable {
		return cmp.Or(behind, tooOld, err)
	}
	return err
}

// nodeTooOld returns the error for a node below protocol.LowestNode. The agent ignores the whole answer of such a node, because
// the node would withhold conditions that the agent must check before a change.
func nodeTooOld(n api.NodeAddr) error {
	return api.Errorf(api.CodeUnavailable, "node %s is too old for this agent, which takes no commands from it", cmp.Or(n.ID, n.Addr)).
		WithHint("upgrade the nodes first, and the agents after them")
}

func nextPoll(d api.Duration) time.Duration {
	if d <= 0 {
		return pollDefault
	}
	return min(max(time.Duration(d), pollGap), pollLimit)
}

// Request builds the next poll. more is true if some reports did not fit. Calls can overlap, and so can those of
// the functions in Config that Request uses.
func (p *Poller) Request() (req *api.PollRequest, more bool, err error) {
	// The journal, the executor and the callbacks have locks of their own, and some of them call the Poller.
	p.mu.Lock()
	lastIndex, cutOff, settingsVersion := p.lastIndex, p.cutOff, p.settings.Version
	p.mu.Unlock()
	held, err := p.journal.Held()
	if err != nil {
		return nil, false, fmt.Errorf("read journal: %w", err)
	}
	reports, err := p.journal.Reports(api.MaxReports)
	if err != nil {
		return nil, false, fmt.Errorf("read journal: %w", err)
	}
	installed, err := p.cfg.Versions.Installed()
	if err != nil {
		return nil, false, err
	}
	seen, err := p.membership.TrustSeen()
	if err != nil {
		return nil, false, err
	}
	if p.cfg.Signed != nil {
		seen.Signed = p.cfg.Signed()
	}
	here, err := p.cfg.Machine()
	if err != nil { // until then the agent refuses targets with constraints
		p.log.Warn("reading the labels failed", telemetry.KeyError, err)
	}
	waiting := len(reports)
	if cutOff { // the node acknowledges nothing: an inventory would come with every poll, and hide what is behind it
		reports = slices.DeleteFunc(reports, func(r api.Report) bool { return r.Inventory != nil })
	}
	reports = splitInventory(reports)
	activity, progress := p.Executor.Activity()
	held = slices.DeleteFunc(held, journal.IsRepair)
	progress = slices.DeleteFunc(progress, func(x api.Progress) bool { return journal.IsRepair(x.CommandID) })
	readiness := p.cfg.Readiness()
	if readiness.Degraded != "" && activity != api.ActivityDownloading && activity != api.ActivityInstalling {
		activity = api.ActivityDegraded
	}
	return &api.PollRequest{
		Protocol: protocol.Current, AgentVersion: p.cfg.Version, Activity: activity, Installed: installed, Readiness: readiness, Machine: here,
		Held: held, Reports: reports, Progress: progress,
		StartedBy: p.cfg.StartedBy, LastIndex: lastIndex, SettingsVersion: settingsVersion,
		Trust: seen, Incidents: p.membership.Incidents(), Swarms: p.cfg.Swarms(), Soaks: p.Executor.Soaks(),
	}, waiting == api.MaxReports || len(reports) < waiting, nil
}

// splitInventory shortens the list so that an inventory is sent alone: it may be as large
// as all other reports together.
func splitInventory(reports []api.Report) []api.Report {
	for i := range reports {
		if reports[i].Inventory != nil {
			return reports[:max(i, 1)]
		}
	}
	return reports
}
