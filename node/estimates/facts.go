package estimates

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/deltas/deltaproto"
	"redflag/node/deltas"
	"redflag/node/nodes"
)

const pathFacts = "/v1/mesh/price"

// question asks a node for what is not in the replicated state.
type question struct {
	Artifact string        `json:"artifact,omitempty"`
	Steps    []deltas.Step `json:"steps,omitempty"`
}

type facts struct {
	Polls  map[string]lastPoll `json:"polls,omitempty"`  // by agent
	Deltas []int64             `json:"deltas,omitempty"` // one for each step; nodes at state.Floor count the steps by it
	// Forms has the sizes for each step.
	Forms []deltas.FormSizes `json:"forms,omitempty"`
}

// lastPoll is what an agent has last reported about an artifact.
type lastPoll struct {
	Version string `json:"version,omitempty"`
	Age     int64  `json:"age"` // seconds
	Online  bool   `json:"online,omitempty"`
	Metered bool   `json:"metered,omitempty"`
}

func (p *Estimates) meshFacts(_ *http.Request, q question) (any, error) { return p.factsHere(q), nil }

func (p *Estimates) factsHere(q question) facts {
	f := facts{Polls: map[string]lastPoll{}, Forms: p.Deltas.Sizes(q.Steps)}
	for _, sizes := range f.Forms {
		f.Deltas = append(f.Deltas, sizes.Of(deltaproto.Quick))
	}
	if q.Artifact == "" {
		return f
	}
	online := map[string]bool{}
	p.Presence.EachOnline(api.Selector{All: true}, func(a *api.Agent, _ *api.Presence) { online[a.ID] = true })
	for id, poll := range p.Presence.Here() {
		metered := poll.Readiness != nil && poll.Readiness.Metered != nil && *poll.Readiness.Metered
		f.Polls[id] = lastPoll{versionIn(poll.Installed, q.Artifact), int64(time.Since(poll.LastPoll).Seconds()), online[id], metered}
	}
	return f
}

// versionIn returns the version of an artifact whose files a machine has, or "".
func versionIn(installed []api.Installed, artifact string) string {
	for _, in := range installed {
		if in.Name == artifact && in.SHA256 != "" {
			return in.Version
		}
	}
	return ""
}

// ask returns the facts of all nodes that answer.
func (p *Estimates) ask(ctx context.Context, q question) []facts {
	if q.Artifact == "" && len(q.Steps) == 0 {
		return nil
	}
	all := []facts{p.factsHere(q)}
	for _, a := range nodes.Ask[facts](ctx, p.Nodes, nodes.Request{Path: pathFacts, Body: q}) {
		all = append(all, a.Value)
	}
	return all
}

// machines returns all machines, because those that an order does not select can give files to their neighbours.
func (p *Estimates) machines(ctx context.Context, o *order) fleet {
	polls := map[string]lastPoll{}
	for _, f := range p.ask(ctx, question{Artifact: o.payload.Name}) {
		for id, poll := range f.Polls {
			if other, ok := polls[id]; !ok || poll.Age < other.Age {
				polls[id] = poll
			}
		}
	}
	all := fleet{}
	for a := range p.Replica.AgentsAfter("") {
		if !a.RevokedAt.IsZero() {
			continue
		}
		poll, polled := polls[a.ID]
		m := &machine{selected: o.Selector.Matches(a), online: poll.Online, metered: poll.Metered, version: poll.Version, arch: a.Labels[api.LabelArch]}
		if all[a.ID] = m; !m.selected {
			continue
		}
		settings := p.Replica.State().SettingsFor(a.Target())
		m.deltas, m.limit = settings.Get(api.SettingAgentDeltas), settings.Rate(api.SettingAgentDownload)
		m.excluded = p.Replica.State().ExcludedPackages(a.ID)
		if !polled && o.payload.Name != "" {
			scan, scanned := p.Replica.State().Inventory(a.ID)
			m.version, m.unknown = versionIn(scan.Artifacts, o.Artifact), !scanned
		}
	}
	return all
}

// findDeltas notes the deltas that the nodes have made for the packages and layers that machines need.
func (p *Estimates) findDeltas(ctx context.Context, machines fleet) {
	sizes, files := map[deltas.Step]deltas.FormSizes{}, map[*file]bool{}
	for _, m := range machines {
		for _, f := range m.needs {
			if !f.payload && f.deltas == nil && !files[f] {
				sizes[f.Step] = deltas.FormSizes{}
				files[f] = true
			}
		}
	}
	steps := slices.Collect(maps.Keys(sizes))
	for _, f := range p.ask(ctx, question{Steps: steps}) {
		for i := range min(len(steps), len(f.Forms)) {
			sizes[steps[i]].Add(f.Forms[i])
		}
	}
	for f := range files {
		f.deltas = sizes[f.Step]
	}
}

// signed returns what operators have signed about each version of an artifact.
func (p *Estimates) signed(artifact string) map[string]api.TargetCustom {
	versions := map[string]api.TargetCustom{}
	for _, role := range append(p.Metadata.Delegated(), state.RoleTargets) {
		file, _ := p.Metadata.Current(role)
		for _, target := range state.SignedVersions(file) {
			if target.Name == artifact {
				versions[target.Version] = target
			}
		}
	}
	return versions
}
