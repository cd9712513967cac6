package agents

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/ownversion"
	"redflag/node/nodes"
	"redflag/node/web"
	"redflag/trust"
)

// maxOutdated is the maximum length of the list of outdated artifacts.
const maxOutdated = 1000

// SummarizeUpdates returns the artifacts that are outdated on the machines that match a selector,
// according to their last polls.
func (ag *Agents) SummarizeUpdates(r *http.Request, selector api.Selector) (any, error) {
	ag.warnOfOffline(r.Context(), selector)
	return ag.outdatedArtifacts(r.Context(), selector), nil
}

// warnOfOffline says how many of the selected agents are missing from a summary of their last polls.
func (ag *Agents) warnOfOffline(ctx context.Context, selector api.Selector) {
	offline := 0
	for _, n := range ag.replica.CountAgents(selector) {
		offline += n
	}
	for _, region := range ag.presence.CountEverywhere(ctx, selector) {
		for _, n := range region {
			offline -= n
		}
	}
	if offline > 0 {
		web.Warn(ctx, fmt.Sprintf("agents that are offline, and not counted: %d", offline))
	}
}

// outdatedArtifacts returns the installed artifacts for which a newer version is published, with
// the number of machines. It asks all nodes.
func (ag *Agents) outdatedArtifacts(ctx context.Context, selector api.Selector) []api.OutdatedArtifact {
	all := ag.outdatedHere(selector)
	answered := []string{ag.replica.ID}
	for _, a := range nodes.Ask[[]api.OutdatedArtifact](ctx, ag.nodes, nodes.Request{Path: "/v1/mesh/outdated", Body: selector}) {
		all = append(all, a.Value...)
		answered = append(answered, a.ID)
	}
	if len(all) > 0 && len(answered) > 1 {
		all = append(all, ag.corrections(ctx, selector, answered)...)
	}
	merged := []api.OutdatedArtifact{}
	for _, a := range all {
		i := slices.IndexFunc(merged, func(o api.OutdatedArtifact) bool {
			return o.Name == a.Name && o.Installed == a.Installed && o.Newest == a.Newest
		})
		if i < 0 {
			merged = append(merged, a)
			continue
		}
		merged[i].Agents += a.Agents
	}
	merged = slices.DeleteFunc(merged, func(a api.OutdatedArtifact) bool { return a.Agents <= 0 })
	slices.SortFunc(merged, func(a, b api.OutdatedArtifact) int {
		return cmp.Or(cmp.Compare(b.Agents, a.Agents), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Installed, b.Installed), cmp.Compare(a.Newest, b.Newest))
	})
	return merged[:min(len(merged), maxOutdated)]
}

// corrections takes back what some nodes have counted for agents that have since polled another.
func (ag *Agents) corrections(ctx context.Context, selector api.Selector, nodeIDs []string) (out []api.OutdatedArtifact) {
	old := slices.DeleteFunc(ag.presence.Superseded(ctx, selector), func(p *api.Presence) bool { return !slices.Contains(nodeIDs, p.Node) })
	if len(old) == 0 {
		return nil
	}
	signed := ag.signedVersions()
	agents := agentArtifacts(signed)
	for _, p := range old {
		for _, o := range outdatedOn(p, signed, agents) {
			o.Agents = -1
			out = append(out, o)
		}
	}
	return out
}

// MeshOutdated returns the result of outdatedHere to another node.
func (ag *Agents) MeshOutdated(_ *http.Request, selector api.Selector) (any, error) {
	return ag.outdatedHere(selector), nil
}

// outdatedHere is outdatedArtifacts for the online agents of this node.
func (ag *Agents) outdatedHere(selector api.Selector) []api.OutdatedArtifact {
	signed := ag.signedVersions()
	agents := agentArtifacts(signed)
	type pair struct{ name, installed, newest string }
	found := map[pair]*api.OutdatedArtifact{}
	ag.presence.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		for _, o := range outdatedOn(p, signed, agents) {
			key := pair{o.Name, o.Installed, o.Newest}
			if found[key] == nil {
				o.Example = a.ID
				found[key] = &o
			}
			found[key].Agents++
		}
	})
	out := make([]api.OutdatedArtifact, 0, len(found))
	for _, o := range found {
		out = append(out, *o)
	}
	return out
}

// agentArtifacts returns the sorted names of the artifacts that contain the agent.
func agentArtifacts(signed map[string][]trust.Target) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(signed)), func(name string) bool {
		return signed[name][0].Custom.Install.Kind() != api.InstallSelf
	})
}

// outdatedOn returns what is outdated on one machine. If no artifact in agents has replaced its first binary, that counts.
func outdatedOn(p *api.Presence, signed map[string][]trust.Target, agents []string) (out []api.OutdatedArtifact) {
	updated := false
	for _, in := range p.Installed {
		isAgent := slices.Contains(agents, in.Name)
		if isAgent && ownversion.IsAdopted(in.Version) { // after a rollback
			continue
		}
		updated = updated || isAgent
		if newest := newerFor(signed[in.Name], p.Machine, in.Version); newest != "" {
			out = append(out, api.OutdatedArtifact{Name: in.Name, Installed: in.Version, Newest: newest})
		}
	}
	if updated {
		return out
	}
	for _, name := range agents {
		if newest := newerFor(signed[name], p.Machine, ownversion.AgentNumber(p.Version)); newest != "" {
			return append(out, api.OutdatedArtifact{Name: name, Installed: p.Version, Newest: newest})
		}
	}
	return out
}

// newerFor returns the newest version that a machine could install, empty if the installed one is
// the newest. versions are sorted, the newest first.
func newerFor(versions []trust.Target, m api.Machine, installed string) string {
	here := trust.Machine{OS: m.OS, Arch: m.Arch, Labels: m.Labels, Installed: installed}
	for _, t := range versions {
		if order, err := trust.CompareVersions(t.Custom.Version, installed); err != nil || order <= 0 {
			return ""
		}
		if t.AppliesTo(here) == nil {
			return t.Custom.Version
		}
	}
	return ""
}

// signedVersions returns the targets with valid signatures, without deltas, by the name of the
// artifact. The newest versions come first.
func (ag *Agents) signedVersions() map[string][]trust.Target {
	root, _ := ag.metadata.Current(state.RoleRoot)
	targets, _ := ag.metadata.Current(state.RoleTargets)
	summary, err := trust.CheckTargets(root, targets, time.Time{})
	if err != nil {
		return nil // nothing has been published yet
	}
	byPath := summary.Targets
	for _, role := range ag.metadata.Delegated() {
		file, _ := ag.metadata.Current(role)
		theirs, err := trust.CheckDelegated(targets, role, file, time.Time{})
		if err != nil {
			continue // agents do not accept the targets of this role either
		}
		for path, t := range theirs.Targets {
			if _, ok := byPath[path]; !ok {
				byPath[path] = t
			}
		}
	}
	signed := map[string][]trust.Target{}
	for _, t := range byPath {
		if t.Custom.Coding == nil || t.Custom.Coding.From == nil {
			signed[t.Custom.Name] = append(signed[t.Custom.Name], t)
		}
	}
	for _, versions := range signed {
		slices.SortFunc(versions, func(a, b trust.Target) int {
			order, _ := trust.CompareVersions(b.Custom.Version, a.Custom.Version) // the versions are valid
			return order
		})
	}
	return signed
}
