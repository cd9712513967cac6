// Package inventory tells the nodes which packages, images and payloads the machine has.
//
// It decides when a list is sent, and keeps a copy of the last list, so that only changes cross the link.
// It must never add data to a poll, never repeat a report except after a poll, and never start a container engine:
// the images come from the last scan.
package inventory

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

const (
	// lookEvery is how often the package database is checked for changes.
	lookEvery = 30 * time.Second
	// confirmEvery is the time after which the digest of an unchanged list is sent again, because
	// the cluster may have been restored from a snapshot. It is also the longest pause between two attempts.
	confirmEvery = 24 * time.Hour
	maxSaved     = 16 << 20 // bytes
)

// Config configures a Reporter. Every field is required, except OnDowngrade.
type Config struct {
	DataDir  string
	Machine  packages.Lister
	Payloads func() ([]api.Installed, error)
	// Send sends a report to a node.
	Send   func(context.Context, api.PackageReport) (api.PackageReceipt, error)
	Logger hclog.Logger
	// OnDowngrade is called when a package has an older version than the nodes know.
	OnDowngrade func()
}

// Reporter reports the packages of one machine. It is safe for concurrent use.
type Reporter struct {
	cfg    Config
	file   string // holds the last list that a node has stored
	polled chan struct{}

	// busy has an element while the fields below are in use. That can last as long as a call to a node, and a mutex
	// would stop a simulated clock meanwhile.
	busy     chan struct{}
	images   []api.Package
	payloads []api.Installed // at the last report
	changed  time.Time       // modification time of the package database at the last report
	compared time.Time       // the same at the last search for a downgrade, or the last scan
	stored   bool            // a node has accepted the last report
	due      time.Time       // the first poll after this time is followed by a report, even if nothing changes
	retry    backoff.Backoff
}

// New returns a Reporter. Call Run to start it.
func New(cfg Config) *Reporter {
	r := &Reporter{
		cfg: cfg, file: filepath.Join(cfg.DataDir, "inventory.txt"), polled: make(chan struct{}, 1), busy: make(chan struct{}, 1),
		retry: backoff.Backoff{Base: time.Minute, Limit: confirmEvery},
	}
	for _, line := range r.saved() {
		if p, _ := api.ParsePackage(strings.Clone(line)); p.Kind == api.PackageImage {
			r.images = append(r.images, p)
		}
	}
	return r
}

func (r *Reporter) lock() (unlock func()) {
	r.busy <- struct{}{}
	return func() { <-r.busy }
}

// Run reports changes until ctx ends.
func (r *Reporter) Run(ctx context.Context) error {
	unlock := r.lock()
	r.noteDowngrade(ctx) // a restart may have dropped updates
	unlock()
	if !backoff.Sleep(ctx, lookEvery+rand.N(lookEvery)) {
		return nil
	}
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	r.look(ctx, time.Now(), false)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if r.packagesChanged() { // only commands change the payloads, and a poll follows each
				r.look(ctx, time.Now(), false)
			}
		case <-r.polled:
			r.look(ctx, time.Now(), true)
		}
	}
}

// packagesChanged reports whether the package database has changed since the last report.
func (r *Reporter) packagesChanged() bool {
	defer r.lock()()
	return !r.cfg.Machine.PackagesChanged().Equal(r.changed)
}

// Polled says that a node has just answered a poll. A report that is due follows, while the connection is open.
func (r *Reporter) Polled() {
	select {
	case r.polled <- struct{}{}:
	default:
	}
}

// Scanned takes the images that a scan has found, and sends changes immediately. An unchanged list is confirmed
// after the next poll, which carries the scan.
func (r *Reporter) Scanned(ctx context.Context, scan *api.Inventory) {
	defer r.lock()()
	r.images, r.due = nil, time.Time{}
	for _, image := range scan.Images {
		r.images = append(r.images, api.Package{Kind: api.PackageImage, Name: image.Name, Version: image.Digest})
	}
	r.readMachine()
	r.compared = r.changed
	r.send(ctx, time.Now(), false)
}

// look sends a report if something has changed, or after a poll if a report is due.
func (r *Reporter) look(ctx context.Context, now time.Time, polled bool) {
	defer r.lock()()
	r.noteDowngrade(ctx)
	due := polled && !now.Before(r.due)
	if r.readMachine() || due {
		r.send(ctx, now, due)
	}
}

// readMachine reports whether packages or payloads may have changed since its last call. The caller holds the lock.
func (r *Reporter) readMachine() bool {
	changed := r.cfg.Machine.PackagesChanged()
	payloads, err := r.cfg.Payloads()
	if err != nil { // each poll logs this error
		payloads = r.payloads
	}
	same := changed.Equal(r.changed) && slices.Equal(payloads, r.payloads)
	r.changed, r.payloads = changed, payloads
	return !same
}

// send reports the list, unless a node has it and no report is due. The report is repeated at growing intervals
// until a second node has the list. The caller holds the lock.
func (r *Reporter) send(ctx context.Context, now time.Time, due bool) {
	lines, err := r.list(ctx)
	if err != nil {
		r.due = now.Add(r.retry.Next())
		r.cfg.Logger.Warn("listing the installed packages failed", telemetry.KeyError, err)
		return
	}
	if r.stored && !due {
		if slices.Equal(lines, r.saved()) {
			return
		}
		r.retry.Reset()
	}
	receipt, err := r.report(ctx, lines)
	if err != nil {
		r.cfg.Logger.Debug("reporting the installed packages failed", telemetry.KeyError, err)
	}
	r.stored, r.due = receipt.Stored, now.Add(r.retry.Next())
	if receipt.Copied {
		r.due = now.Add(confirmEvery)
		r.retry.Reset()
	}
}

func (r *Reporter) list(ctx context.Context) (api.PackageLines, error) {
	all, err := r.cfg.Machine.Packages(ctx)
	var sources []api.Package
	for _, p := range all {
		if p.SourceVersion != "" {
			sources = append(sources, p.SourceEntry())
		}
	}
	if len(sources) == 0 && len(all) > 0 { // one entry tells the nodes that no other is missing
		sources = append(sources, slices.MinFunc(all, func(a, b api.Package) int { return strings.Compare(a.Line(), b.Line()) }).SourceEntry())
	}
	for _, p := range r.payloads {
		all = append(all, api.Package{Kind: api.PackagePayload, Name: p.Name, Version: p.Version})
	}
	return api.NewPackageLines(slices.Concat(all, r.images, sources)), err
}

// report sends the digest or the changes, and the whole list if the node needs it.
func (r *Reporter) report(ctx context.Context, lines api.PackageLines) (api.PackageReceipt, error) {
	before := r.saved()
	same := slices.Equal(before, lines)
	short := api.PackageReport{Digest: lines.Digest()}
	if len(before) > 0 && !same {
		short = lines.Report(before)
	}
	receipt, err := r.cfg.Send(ctx, short)
	if err == nil && !receipt.Stored {
		receipt, err = r.cfg.Send(ctx, lines.Report(nil))
	}
	if err != nil || same {
		return receipt, err
	}
	return receipt, durable.WriteFile(r.file, []byte(strings.Join(lines, "\n")), 0o600)
}

// saved returns the last list that a node has stored, or nil. A damaged list matches no node's copy.
func (r *Reporter) saved() api.PackageLines {
	b, err := durable.ReadFile(r.file, maxSaved)
	if err != nil || len(b) == 0 {
		return nil
	}
	return strings.Split(string(b), "\n")
}
