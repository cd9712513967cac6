// Package patchsets freezes the package sources of machines, so that an operator can approve
// a set of updates, and keeps the files of the approved sets in each region: later the
// sources may have replaced them.
//
// It must never decide what is approved: operators sign that.
package patchsets

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/mirror"
	"redflag/node/nodes"
	"redflag/node/patching/advisories"
	"redflag/node/payloads"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/view"
	"redflag/payload/pack"
)

const (
	// The nodes keep the files of a set for keptFor, and for as long as it is assigned or one of the last keptSets.
	keptFor  = 30 * 24 * time.Hour
	keptSets = 2
	// lookInterval is the time between two looks for new sets and missing files.
	lookInterval = 2 * time.Second
	// restInterval replaces it while all files are here. One may go bad on the disk.
	restInterval = 30 * time.Second
	// maxWorkers is the number of files that a node requests at the same time.
	maxWorkers = 8
)

// PatchSets is the part of a node that works on patch sets. It is safe for concurrent use.
type PatchSets struct {
	Config

	refreshing sync.Mutex // held during refresh, and taken before mu

	mu     sync.Mutex
	kept   []*keptSet
	pinned map[string]bool // contents of kept, by SHA-256
	// readAll says that pinned has been complete once. A node that fetches on demand never has all sets.
	readAll bool
	// problems has the errors of files that could not be fetched at the last try, by SHA-256.
	problems map[string]string
	drafts   map[string]*draft
}

// Config configures PatchSets. Every field is required.
type Config struct {
	Replica    *replica.Replica
	Nodes      *nodes.Nodes
	Presence   *presence.Registry
	Payloads   *payloads.Store
	Mirror     *mirror.Mirror
	Advisories *advisories.Advisories
	// Installed returns the newest version of a package that an agent has, or "".
	Installed func(agent, name, arch string) string
	// OnApproval is called with the newest approved set, once.
	OnApproval func(*api.PatchSet)
	// Visible is that of package metadata.
	Visible func(context.Context) func(name, version string) bool
	Logger  hclog.Logger
}

// keptSet is an approved set whose files this node helps to keep.
type keptSet struct {
	artifact api.Artifact
	set      *api.PatchSet
	contents []api.Content
}

// New returns PatchSets. The caller must call Run.
func New(cfg Config) *PatchSets {
	cfg.Logger = cfg.Logger.Named("patchsets")
	return &PatchSets{Config: cfg, pinned: map[string]bool{}, problems: map[string]string{}, drafts: map[string]*draft{}}
}

// Pinned reports whether an approved set needs a file.
func (p *PatchSets) Pinned(sha256 string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pinned[sha256]
}

// KnowsPins implements mirror.Pinner.
func (p *PatchSets) KnowsPins() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.readAll
}

// Run fetches the files of approved sets for which this node is responsible, until ctx ends.
func (p *PatchSets) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	slots, active := make(chan struct{}, maxWorkers), &sync.Map{}
	var retries nodes.Retries
	for round := range p.Replica.Rounds(ctx, lookInterval) {
		undescribed := p.describe(ctx, &retries)
		if undescribed {
			round.Again()
		}
		if unread := p.refresh(); unread && !p.Mirror.OnDemand() {
			round.Again()
		}
		if len(p.sets()) > 0 || p.Mirror.OnDemand() {
			round.Within(p.Replica.Pause(p.Replica.Leisurely(restInterval)))
		}
		if p.Mirror.OnDemand() {
			continue
		}
		retries.Review(p.Nodes)
		for _, k := range p.sets() {
			for _, c := range k.contents {
				if p.Mirror.Complete(c) {
					continue
				}
				if round.Again(); !retries.Due(c.SHA256) || !p.Mirror.Responsible(c) {
					continue
				}
				if _, busy := active.LoadOrStore(c.SHA256, true); busy {
					continue
				}
				work.Go(func() {
					defer active.Delete(c.SHA256)
					select {
					case slots <- struct{}{}:
						defer func() { <-slots }()
					case <-ctx.Done():
						return
					}
					err := p.Mirror.Keep(ctx, c)
					if ctx.Err() != nil {
						return
					}
					if p.note(c, err); err != nil {
						retries.Failed(c.SHA256)
					} else {
						retries.Forget(c.SHA256)
					}
				})
			}
		}
	}
	return nil
}

func (p *PatchSets) sets() []*keptSet {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.kept)
}

// note remembers why a file is missing, until it is fetched. The mirror has logged it.
func (p *PatchSets) note(c api.Content, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.problems, c.SHA256)
		return
	}
	p.problems[c.SHA256] = err.Error()
}

func (p *PatchSets) problemOf(c api.Content) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.problems[c.SHA256]
}

// refresh reads the sets to keep whose payloads are on this node. It reports whether one could not be read.
func (p *PatchSets) refresh() (unread bool) {
	p.refreshing.Lock()
	defer p.refreshing.Unlock()
	known := p.sets()
	var kept []*keptSet
	for i, a := range toKeep(p.approved(), p.Replica.State().AssignedVersions(api.PatchesArtifact), time.Now()) {
		k := findKept(known, a)
		if k == nil {
			var err error
			if k, err = p.read(a); err != nil {
				p.Logger.Debug("patch set not read", "version", a.Version, telemetry.KeyError, err)
				unread = true
				continue
			}
			p.Logger.Info("keeping the files of a patch set", "version", a.Version, "files", len(k.contents))
			if i == 0 {
				p.OnApproval(k.set)
			}
		}
		kept = append(kept, k)
	}
	pinned, onDemand := map[string]bool{}, p.Mirror.OnDemand()
	for _, k := range kept {
		for _, c := range k.contents {
			pinned[c.SHA256] = true
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kept, p.pinned = kept, pinned
	p.readAll = p.readAll || !unread || onDemand
	maps.DeleteFunc(p.problems, func(sha256, _ string) bool { return !pinned[sha256] })
	return unread
}

// findKept returns the set that was read from an artifact, or nil. Two sets can have the same bytes, such as the
// catch-ups of two machines from one image.
func findKept(all []*keptSet, a api.Artifact) *keptSet {
	for _, k := range all {
		if k.artifact.Version == a.Version && k.artifact.SHA256 == a.SHA256 {
			return k
		}
	}
	return nil
}

// toKeep returns the approved sets whose files the nodes keep, in the same order. A machine may enrol months after
// a set was assigned, and its package sources no longer have the files then.
func toKeep(approved []api.Artifact, assigned []string, now time.Time) (kept []api.Artifact) {
	for i, a := range approved {
		if i < keptSets || now.Sub(a.PublishedAt) <= keptFor || slices.Contains(assigned, a.Version) {
			kept = append(kept, a)
		}
	}
	return kept
}

// approved returns the published sets, the last one first.
func (p *PatchSets) approved() []api.Artifact {
	all := slices.DeleteFunc(p.Replica.State().Artifacts(), func(a api.Artifact) bool { return a.Name != api.PatchesArtifact })
	slices.SortFunc(all, func(a, b api.Artifact) int { return b.PublishedAt.Compare(a.PublishedAt) })
	return all
}

// read reads a set from its payload.
func (p *PatchSets) read(a api.Artifact) (*keptSet, error) {
	payload, err := p.payload(a)
	if err != nil {
		return nil, err
	}
	set, err := api.ReadPatchSet(bytes.NewReader(payload))
	if err != nil {
		return nil, err
	}
	return &keptSet{artifact: a, set: set, contents: set.Contents()}, nil
}

// payload returns the JSON of a set, and of one that is too large only enough to tell that.
func (p *PatchSets) payload(a api.Artifact) ([]byte, error) {
	if !p.Payloads.Swarm.Has(a.InfoHash) {
		return nil, errors.New("the payload is not here yet")
	}
	f, err := p.Payloads.Swarm.Open(a.InfoHash)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in := io.Reader(f)
	if a.Coding != nil {
		z, err := pack.NewReader(f, a.Coding.Length)
		if err != nil {
			return nil, err
		}
		defer z.Close() //nolint:errcheck // it has nothing to lose
		in = z
	}
	return io.ReadAll(io.LimitReader(in, api.MaxPatchSet+1))
}

// List returns the approved sets that the nodes keep, and how far each region has their
// files.
func (p *PatchSets) List(r *http.Request) (any, error) {
	all, v := p.status(r.Context()), view.Of(r.Context(), p.Replica)
	if v.Whole() {
		return all, nil
	}
	visible := p.Visible(r.Context())
	all = slices.DeleteFunc(all, func(s api.PatchSetStatus) bool { return !visible(api.PatchesArtifact, s.Version) })
	for i := range all {
		all[i].Regions = slices.DeleteFunc(all[i].Regions, func(g api.PatchRegionStatus) bool { return !v.Names().Regions[g.Region] })
		for j := range all[i].Regions {
			if g := &all[i].Regions[j]; g.Problem != "" { // it names a package source, which may be another's
				g.Problem = "a file cannot be fetched; an operator without a scope sees why"
			}
		}
	}
	return all, nil
}

func (p *PatchSets) status(ctx context.Context) []api.PatchSetStatus {
	out := []api.PatchSetStatus{}
	for _, k := range p.sets() {
		s := api.PatchSetStatus{Version: k.artifact.Version, Packages: len(k.set.Packages), Approved: k.artifact.PublishedAt, By: k.artifact.PublishedBy}
		for _, c := range k.contents {
			s.Bytes += c.Size
		}
		out = append(out, s)
	}
	regions := map[string]map[string]api.PatchRegionStatus{} // by version and region
	add := func(region string, states []nodeStatus) {
		for _, n := range states {
			if regions[n.Version] == nil {
				regions[n.Version] = map[string]api.PatchRegionStatus{}
			}
			sum := regions[n.Version][region]
			sum.Region, sum.Here, sum.Total, sum.Problem = region, sum.Here+n.Here, sum.Total+n.Total, cmp.Or(sum.Problem, n.Problem)
			regions[n.Version][region] = sum
		}
	}
	if !p.Mirror.OnDemand() {
		add(p.Replica.Region, p.here())
	}
	others := map[string][]nodeStatus{}
	for _, a := range nodes.Ask[[]nodeStatus](ctx, p.Nodes, nodes.Request{Path: "/v1/mesh/patchsets", Ahead: true}) {
		others[a.ID] = a.Value
	}
	for _, m := range p.Nodes.AliveByID() {
		if m.ID == p.Replica.ID || p.Nodes.OnDemand(m.ID) {
			continue
		}
		states := others[m.ID]
		for _, s := range out { // a node that has not received a set does not list it, but lacks its files
			if !slices.ContainsFunc(states, func(n nodeStatus) bool { return n.Version == s.Version }) {
				states = append(states, nodeStatus{Version: s.Version, Total: 1})
			}
		}
		add(m.Region, states)
	}
	for i := range out {
		out[i].Regions = []api.PatchRegionStatus{}
		for _, r := range regions[out[i].Version] {
			out[i].Regions = append(out[i].Regions, r)
		}
		slices.SortFunc(out[i].Regions, func(a, b api.PatchRegionStatus) int { return cmp.Compare(a.Region, b.Region) })
	}
	return out
}

// nodeStatus counts the files of a set for which one node is responsible.
type nodeStatus struct {
	Version string `json:"version"`
	Here    int    `json:"here"`
	Total   int    `json:"total"`
	Problem string `json:"problem,omitempty"`
}

// MeshState returns the state of this node to another one.
func (p *PatchSets) MeshState(*http.Request) (any, error) { return p.here(), nil }

func (p *PatchSets) here() []nodeStatus {
	out := []nodeStatus{}
	for _, k := range p.sets() {
		s := nodeStatus{Version: k.artifact.Version}
		for _, c := range k.contents {
			if !p.Mirror.Responsible(c) {
				continue
			}
			s.Total++
			if p.Mirror.Complete(c) {
				s.Here++
			} else {
				s.Problem = cmp.Or(s.Problem, p.problemOf(c))
			}
		}
		out = append(out, s)
	}
	return out
}
