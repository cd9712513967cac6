// Package estimates predicts what a rollout will cost the link of each site, how long it will take there, and which
// sites cannot afford it.
//
// It must never change or download anything. An estimate grants nothing: node/sites decides when a download begins.
package estimates

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/deltas/deltaproto"
	"redflag/node/access"
	"redflag/node/deltas"
	"redflag/node/images"
	"redflag/node/metadata"
	"redflag/node/nodes"
	"redflag/node/patching/patchsets"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/sites"
	"redflag/node/view"
	"redflag/node/web"
)

// Estimates is the part of a node that estimates prices. Every field is required. It is safe for concurrent use.
type Estimates struct {
	Replica   *replica.Replica
	Nodes     *nodes.Nodes
	Presence  *presence.Registry
	Metadata  *metadata.Metadata
	PatchSets *patchsets.PatchSets
	Images    *images.Keeper
	Deltas    *deltas.Deltas
	// Sites returns all sites with their machines.
	Sites func(context.Context) []api.SiteDetail
	// FormOf is that of sites.Sites.
	FormOf func(agent string) deltaproto.Form
	// Preview adds the times and the warnings of a rollout to its price, or returns its refusal. limited is that of Allowances.
	Preview func(_ context.Context, req api.CreateRolloutRequest, limited bool, estimate *api.Price) error
}

// Routes returns the routes of this package.
func (p *Estimates) Routes() []web.Route {
	return []web.Route{
		{Pattern: "POST " + pathFacts, Caller: web.Nodes, Handler: web.WithBody(p.meshFacts), MaxBody: api.MaxPatchSet},
		{Pattern: "GET /v1/price", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.SelectorOf, p.show), Doc: web.Doc{
			ID: "getPrice", Summary: "The estimated download of a rollout for each site, and whether it fits into the site's monthly data cap",
			Out: api.Price{}, Query: []string{"select", "kind", "artifact", "version", "proposal", "urgent", "plan"},
		}},
	}
}

// order is what a price is for.
type order struct {
	api.CreateRolloutRequest
	payload api.Artifact  // zero if machines fetch none
	set     *api.PatchSet // nil for anything else
	// patience limits each survey of the other nodes; 0 for the usual timeouts.
	patience time.Duration
}

// survey runs ask with a deadline of its own: a stalled node uses up all the time, and the other nodes must
// still be heard in the next survey.
func (o *order) survey(ctx context.Context, ask func(context.Context)) {
	if o.patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.patience)
		defer cancel()
	}
	ask(ctx)
}

func (p *Estimates) show(r *http.Request, selector api.Selector) (any, error) {
	q, o := r.URL.Query(), &order{}
	o.Kind, o.Artifact, o.Version = cmp.Or(api.Kind(q.Get("kind")), api.KindInstall), q.Get("artifact"), q.Get("version")
	var err error
	if o.Plan.Urgent, err = api.ParseBool(cmp.Or(q.Get("urgent"), "false")); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "urgent must be true or false")
	}
	if q.Has("plan") {
		if err := api.Decode(strings.NewReader(q.Get("plan")), &o.Plan); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "the parameter plan is not understood: %v", err).WithHint("write the plan of a rollout as JSON")
		}
		if err := o.Plan.Validate(); err != nil {
			return nil, err
		}
	}
	if o.Selector, err = selector.Within(access.OperatorOf(r.Context()).Scope); err != nil {
		return nil, err
	}
	if q.Has("proposal") {
		err = p.propose(o, q.Get("proposal"))
	} else {
		err = p.resolve(r.Context(), o)
	}
	if err != nil {
		return nil, err
	}
	estimate := p.estimate(r.Context(), o)
	if estimate.Machines == 0 {
		return nil, api.Errorf(api.CodeInvalid, "no agent matches %q", o.Selector.String()).WithHint("redflag agents shows their regions and labels")
	}
	web.Warn(r.Context(), p.Replica.Unknown(r.Context(), o.Selector)...)
	if q.Has("plan") {
		if err := p.Preview(r.Context(), o.CreateRolloutRequest, downloads(o.Kind) && hasDataCap(&estimate), &estimate); err != nil {
			return nil, err
		}
	}
	return estimate, nil
}

func hasDataCap(estimate *api.Price) bool {
	return slices.ContainsFunc(estimate.Sites, func(s api.SitePrice) bool { return s.Allowance != "" })
}

// warningTime is how long a new rollout waits for each survey of the other nodes.
const warningTime = 3 * time.Second

// DataCaps reports whether a new rollout downloads to a site with an allowance, and warns about the sites that cannot
// afford it. In a cluster without allowances it asks no other node.
func (p *Estimates) DataCaps(ctx context.Context, req api.CreateRolloutRequest) (limited bool, warnings []string) {
	isLimit := func(v api.SettingValue) bool { return v.Key == api.SettingSiteMonthlyLimit }
	if !downloads(req.Kind) || !slices.ContainsFunc(p.Replica.State().SettingsLayers(), isLimit) {
		return false, nil
	}
	o := &order{CreateRolloutRequest: req, patience: warningTime}
	if err := p.resolve(ctx, o); err != nil {
		return true, []string{"whether all sites can afford this is not known: " + err.Error()}
	}
	estimate := p.estimate(ctx, o)
	return hasDataCap(&estimate), estimate.Warnings
}

// downloads reports whether a kind of command has a price.
func downloads(k api.Kind) bool { return k.NeedsVersion() && !k.OnlyReads() }

// propose makes an order that of a patch set which is not signed yet.
func (p *Estimates) propose(o *order, proposal string) (err error) {
	const compression = 4 // of a set as a payload
	if o.set, err = p.PatchSets.Proposed(proposal); err == nil {
		c, _ := api.ParseProposal(proposal) // Proposed has checked it
		o.payload = api.Artifact{Version: proposal, SHA256: c.SHA256, Length: c.Size / compression}
	}
	return err
}

// resolve finds the payload and the patch set of an order.
func (p *Estimates) resolve(ctx context.Context, o *order) (err error) {
	if !o.Kind.Valid() {
		return api.Errorf(api.CodeInvalid, "%.40q is not a kind of command", o.Kind).WithHint("use one of %v", api.Kinds)
	}
	if err := o.Kind.CheckSubject(o.Artifact, o.Version); err != nil || !downloads(o.Kind) || !o.Kind.NeedsPublished() {
		return err
	}
	var ok bool
	if o.payload, ok = p.Replica.State().Artifact(o.Artifact, o.Version); !ok || !p.Metadata.Usable(ctx)(o.Artifact, o.Version) {
		return state.NotPublished(o.Artifact, o.Version)
	}
	if o.Artifact == api.PatchesArtifact {
		o.set, err = p.PatchSets.Approved(o.payload)
	}
	return err
}

func (p *Estimates) estimate(ctx context.Context, o *order) api.Price {
	var all []api.SiteDetail
	var machines fleet
	var wg sync.WaitGroup
	wg.Go(func() { o.survey(ctx, func(ctx context.Context) { all = p.Sites(ctx) }) })
	o.survey(ctx, func(ctx context.Context) { machines = p.machines(ctx, o) })
	signed := p.signed(o.Artifact)
	if o.payload.Length > 0 {
		machines.needPayload(&o.payload, signed[o.Version].FileName)
	}
	if o.set != nil {
		p.needSet(machines, o.set)
	}
	machines.needImages(o, signed, p.Images.Layers)
	o.survey(ctx, func(ctx context.Context) { p.findDeltas(ctx, machines) })
	wg.Wait()
	for id, m := range machines { // Sites has brought the reports of the other nodes
		m.form = p.FormOf(id)
	}
	var spending []api.SitePrice
	v := view.Of(ctx, p.Replica)
	for i := range all {
		s := &all[i]
		if !v.Has(s.Agents...) {
			s.Name = sites.Shared
		}
		if slices.ContainsFunc(s.Nodes, p.votes) {
			if s.Name != sites.Shared && (s.MonthlyLimit > 0 || s.DownloadLimit != api.Unlimited) {
				spending = append(spending, api.SitePrice{Site: s.Name})
			}
			machines.addVoter(s)
		}
	}
	estimate := machines.estimate(o, all)
	for i, s := range estimate.Sites {
		if s.Site == sites.Shared {
			estimate.Sites[i].Left = 0 // it shows what others have used
		}
	}
	if len(spending) > 0 && o.payload.Length > 0 {
		estimate.Notes = append(estimate.Notes, "not included: the voting node in "+named(spending)+" fetches every payload and package, whatever they are for; run it with --non-voter")
	}
	return estimate
}

// needSet adds the packages and lists of a patch set to the machines that lack them.
func (p *Estimates) needSet(machines fleet, set *api.PatchSet) {
	eachScan := p.Replica.State().EachScan
	machines.findCompressors(eachScan, p.PatchSets.Installed)
	if set.Upgrade != nil {
		machines.needUpgrade(set, eachScan, p.PatchSets.Installed)
		return
	}
	machines.needPackages(set, eachScan)
	machines.needLists(set, eachScan, p.PatchSets.Mirror.Store().Modified)
}

func (p *Estimates) votes(node string) bool {
	n, known := p.Replica.State().Node(node)
	return known && !n.NonVoter
}
