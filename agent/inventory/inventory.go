// Package inventory tells the nodes which packages, images and payloads the machine has.
//
// It decides when a list is sent, and keeps a copy of the last list, so that only changes cross the link.
// It must never add data to a poll, and never start a container engine: the images come from the last scan.
package inventory

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
)

const (
	// lookEvery is how often the machine is checked for changes.
	lookEvery = 30 * time.Second
	// confirmEvery is the time after which the digest of an unchanged list is sent again, because
	// the cluster may have been restored from a snapshot.
	confirmEvery = 24 * time.Hour
	maxSaved     = 16 << 20 // bytes
)

// Config configures a Reporter. Every field is required.
type Config struct {
	DataDir  string
	Machine  packages.Lister
	Payloads func() ([]api.Installed, error)
	// Send sends a report to a node.
	Send   func(context.Context, api.PackageReport) (api.PackageReceipt, error)
	Logger hclog.Logger
}

// Reporter reports the packages of one machine. It is safe for concurrent use.
type Reporter struct {
	cfg  Config
	file string // holds the last list that a node has stored

	mu       sync.Mutex
	images   []api.Package
	payloads []api.Installed // at the last report
	changed  time.Time       // modification time of the package database at the last report
	due      time.Time       // time of the next report if nothing changes
	retry    backoff.Backoff
}

// New returns a Reporter. Call Run to start it.
func New(cfg Config) *Reporter {
	r := &Reporter{cfg: cfg, file: filepath.Join(cfg.DataDir, "inventory.txt"), retry: backoff.Backoff{Base: time.Minute, Limit: time.Hour}}
	for _, line := range r.saved() {
		if p, _ := api.ParsePackage(strings.Clone(line)); p.Kind == api.PackageImage {
			r.images = append(r.images, p)
		}
	}
	return r
}

// Run reports changes until ctx ends.
func (r *Reporter) Run(ctx context.Context) error {
	for wait := lookEvery + rand.N(lookEvery); backoff.Sleep(ctx, wait); wait = lookEvery {
		r.look(ctx, time.Now())
	}
	return nil
}

// Scanned sends a report immediately, with the images that a scan has found.
func (r *Reporter) Scanned(ctx context.Context, scan *api.Inventory) {
	r.mu.Lock()
	r.images, r.due = nil, time.Time{}
	for _, image := range scan.Images {
		r.images = append(r.images, api.Package{Kind: api.PackageImage, Name: image.Name, Version: image.Digest})
	}
	r.mu.Unlock()
	r.look(ctx, time.Now())
}

// look sends a report if something has changed or a report is due. A report stays due until a second node
// has the list.
func (r *Reporter) look(ctx context.Context, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	changed := r.cfg.Machine.PackagesChanged()
	payloads, err := r.cfg.Payloads()
	if err != nil { // each poll logs this error
		payloads = r.payloads
	}
	if now.Before(r.due) && changed.Equal(r.changed) && slices.Equal(payloads, r.payloads) {
		return
	}
	r.changed, r.payloads, r.due = changed, payloads, now.Add(r.retry.Next())
	lines, err := r.list(ctx)
	if err != nil {
		r.cfg.Logger.Warn("listing the installed packages failed", telemetry.KeyError, err)
		return
	}
	receipt, err := r.report(ctx, lines)
	if err != nil { // no node answers, or the node runs an earlier version
		r.cfg.Logger.Debug("reporting the installed packages failed", telemetry.KeyError, err)
	}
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
