package patchsets

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/distro/sources"
	"redflag/internal/wire/ownversion"
	"redflag/node/access"
	"redflag/node/presence"
	"redflag/node/web"
)

const (
	// draftTTL is how long a finished draft is remembered, and draftTime how long the
	// fetches for it may take.
	draftTTL  = 10 * time.Minute
	draftTime = 2 * time.Hour
	// maxDrafts bounds the number of drafts that are made or remembered.
	maxDrafts = 8
)

// draft is a draft that is being made.
type draft struct {
	by       string // the operator who has requested it
	out      api.PatchDraft
	err      error
	finished time.Time // zero while it is being made
}

// Draft freezes the package sources of machines. It returns the progress: the operator
// repeats the request until the draft is ready.
func (p *PatchSets) Draft(r *http.Request, req api.PatchDraftRequest) (any, error) {
	if err := api.CheckID("draft", req.ID); err != nil {
		return nil, err
	}
	if err := req.Selector.Validate(); err != nil {
		return nil, err
	}
	req, err := p.withinScope(r.Context(), req)
	if err != nil {
		return nil, err
	}
	by := access.OperatorID(r)
	key := by + "/" + req.ID
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.drafts[key]
	if d == nil {
		if !p.forgetDrafts() {
			return nil, api.Errorf(api.CodeRateLimited, "node %s prepares %d patch sets already", p.Replica.ID, maxDrafts).WithHint("try again when one of them is ready")
		}
		d = &draft{by: by}
		p.drafts[key] = d
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), draftTime) // it keeps the correlation ID
		go func() {
			defer cancel()
			out, err := p.make(ctx, req, func(done, total int) {
				p.mu.Lock()
				defer p.mu.Unlock()
				d.out.Done, d.out.Total = done, total
			})
			if err != nil {
				telemetry.For(ctx, p.Logger).Warn("package sources not frozen", telemetry.KeyError, err)
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			d.out, d.err, d.finished = out, err, time.Now()
		}()
	}
	return d.out, d.err
}

// withinScope narrows a request to the machines of the operator's scope.
func (p *PatchSets) withinScope(ctx context.Context, req api.PatchDraftRequest) (_ api.PatchDraftRequest, err error) {
	scope := access.OperatorOf(ctx).Scope
	if scope == nil {
		return req, nil
	}
	if req.Base != "" && !p.Visible(ctx)(api.PatchesArtifact, req.Base) {
		return req, state.NotPublished(api.PatchesArtifact, req.Base)
	}
	if req.Tested != nil {
		tested, err := req.Tested.Within(web.ScopeOf(ctx)) // these are only read
		if err != nil {
			return req, err
		}
		req.Tested = &tested
	}
	req.Selector, err = req.Selector.Within(scope)
	return req, err
}

// forgetDrafts removes finished drafts that are old, and the oldest one if there are too many. It
// returns false if as many as possible are being made.
func (p *PatchSets) forgetDrafts() bool {
	oldest := ""
	for id, d := range p.drafts {
		switch {
		case d.finished.IsZero():
		case time.Since(d.finished) > draftTTL:
			delete(p.drafts, id)
		case oldest == "" || d.finished.Before(p.drafts[oldest].finished):
			oldest = id
		}
	}
	if len(p.drafts) >= maxDrafts {
		delete(p.drafts, oldest)
	}
	return len(p.drafts) < maxDrafts
}

// make fetches the indexes that the selected machines use, and lists their updates.
func (p *PatchSets) make(ctx context.Context, req api.PatchDraftRequest, progress func(done, total int)) (api.PatchDraft, error) {
	out := api.PatchDraft{Ready: true, Pending: []api.PatchPending{}, Set: api.PatchSet{Packages: []api.PatchPackage{}}}
	var lacks *missingUpdates
	var err error
	switch {
	case req.Release != "":
		lacks, err = p.forUpgrade(ctx, req, &out, progress)
	case req.Base != "":
		lacks, err = p.fromBase(ctx, req, &out)
	default:
		lacks, err = p.fromSources(ctx, req, &out, progress)
	}
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return out, err
	}
	if req.Tested != nil {
		if err := p.markUntested(lacks, *req.Tested); err != nil {
			return out, err
		}
	}
	out.OldestNode = p.Nodes.OldestVersion()
	out.Agents = lacks.agents
	out.Unscanned = lacks.agents - lacks.scanned
	out.Failed = lacks.failed
	out.Blind = lacks.blind
	out.SelfUpgrading = lacks.selfUpgrading
	lacks.judge(ctx, p.Advisories, p.Replica.State().Settings().SecuritySources())
	for _, u := range lacks.sorted() {
		if len(u.suppliers) == 0 || u.gone {
			if u.gone || u.local || fromSkipped(u, out.Set.Skipped) {
				out.NoFile = append(out.NoFile, u.Name+" "+u.Candidate)
			} else {
				out.Superseded = append(out.Superseded, u.Name+" "+u.Candidate)
			}
			continue
		}
		if ownversion.IsAhead(u.Name, u.Candidate, out.OldestNode) {
			out.AheadOfNodes = append(out.AheadOfNodes, u.Name+" "+u.Candidate)
			continue
		}
		u.Unchecked = lacks.uncheckedOn(u)
		for _, file := range u.files() {
			out.Set.Packages = append(out.Set.Packages, api.PatchPackage{Name: u.Name, Arch: u.Arch, Version: u.Candidate, Security: u.Security, Content: file})
			out.Pending = append(out.Pending, u.PatchPending)
		}
		if u.unsure && !u.Security {
			out.Unsure = append(out.Unsure, u.Name)
		}
	}
	out.Unsure = slices.Compact(out.Unsure)
	out.MayNotPatch = p.Presence.MayNotPatch(ctx, req.Selector)
	lacks.ungroup(out.MayNotPatch)
	lacks.ungroup(p.outdatedAgents())
	out.Groups = lacks.groupsOf(p.Presence.OnlineIDs(ctx))
	out.NoSafetyNet = p.Presence.NoSafetyNet(ctx, req.Selector)
	return out, out.Set.Validate()
}

// outdatedAgents returns the agents that would not get a rehearsal, sorted.
func (p *PatchSets) outdatedAgents() (ids []string) {
	st := p.Replica.State()
	for _, a := range st.AgentsOf(presence.Outdated(st)) {
		ids = append(ids, a.ID)
	}
	slices.Sort(ids)
	return ids
}

// fromSources gives a draft the indexes that the machines' sources have now, and returns what the machines lack of them.
func (p *PatchSets) fromSources(ctx context.Context, req api.PatchDraftRequest, out *api.PatchDraft, progress func(done, total int)) (*missingUpdates, error) {
	lacks := p.missingUpdates(req.Selector, nil)
	files, err := p.filesWith(req.Supplied)
	if err != nil {
		return nil, err
	}
	if err := p.freeze(ctx, files, lacks, &out.Set, progress); err != nil {
		return nil, err
	}
	frozen := out.Set.Indexes
	leftOut := nameReleases(out, lacks, p.Mirror.Content, req.SameRelease)
	if leftOut {
		lacks, err = p.withinReleases(req.Selector, lacks, frozen, &out.Set)
		if err != nil {
			return nil, err
		}
	}
	files.identify(ctx, lacks, telemetry.For(ctx, p.Logger))
	return lacks, nil
}

// freeze gives a set the indexes of the machines' sources, and fails if there is none.
func (p *PatchSets) freeze(ctx context.Context, files sources.Mirror, lacks *missingUpdates, set *api.PatchSet, progress func(done, total int)) error {
	if len(lacks.sources) == 0 {
		return api.Errorf(api.CodeConflict, "the repositories of these machines are not known").
			WithHint("scan the machines first: redflag patches scan")
	}
	set.Frozen = time.Now().UTC()
	set.Indexes, set.Skipped = p.freezeAll(ctx, files, lacks, progress)
	if len(set.Indexes) == 0 {
		first := set.Skipped[0]
		return api.Errorf(api.CodeUnavailable, "none of %d repositories can be fetched, such as %s: %s", len(set.Skipped), first.URL, first.Reason)
	}
	return nil
}

// fromSkipped reports whether a source without an index may have the update.
func fromSkipped(u *update, skipped []api.SkippedSource) bool {
	return slices.ContainsFunc(skipped, func(s api.SkippedSource) bool { return u.URL == "" || strings.HasPrefix(u.URL, sources.Root(s.URL)) })
}

// maxFreezing is the number of package sources that are fetched at the same time: a dead source must
// not hold up the others.
const maxFreezing = 8

var errTooMany = fmt.Errorf("a patch set has the %d repositories that most machines use; approve for fewer machines", api.MaxPatchIndexes)

// freezeAll fetches the indexes of the machines' package sources, sorted by URL. Those that cannot
// be fetched are skipped: their packages stay as they are.
func (p *PatchSets) freezeAll(ctx context.Context, files sources.Mirror, lacks *missingUpdates, progress func(done, total int)) (frozen []api.FrozenIndex, skipped []api.SkippedSource) {
	var work errgroup.Group
	work.SetLimit(maxFreezing)
	var mu sync.Mutex
	done := 0
	for rank, url := range lacks.mostUsed() {
		work.Go(func() error {
			var index api.FrozenIndex
			var lists []api.SkippedSource
			err := errTooMany
			if rank < api.MaxPatchIndexes {
				index, lists, err = sources.OfIndex(url).Freeze(ctx, files, url, lacks.sources[url].lists)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				err = sources.Offers(&index, p.Mirror.Content, func(o sources.Offer) { lacks.offer(url, o) })
			}
			if err == nil {
				frozen, skipped = append(frozen, index), append(skipped, lists...)
			} else {
				telemetry.For(ctx, p.Logger).Warn("package source not frozen", "url", url, telemetry.KeyError, err)
				skipped = append(skipped, api.SkippedSource{URL: url, Reason: err.Error(), Agents: lacks.sources[url].named})
			}
			done++
			progress(done, len(lacks.sources))
			return nil
		})
	}
	_ = work.Wait() // the goroutines return no errors
	slices.SortFunc(frozen, func(a, b api.FrozenIndex) int { return strings.Compare(a.Origins[0], b.Origins[0]) })
	slices.SortFunc(skipped, func(a, b api.SkippedSource) int { return strings.Compare(a.URL, b.URL) })
	return frozen, skipped
}
