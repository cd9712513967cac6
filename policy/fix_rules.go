package policy

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"time"

	"redflag/api"
	"redflag/publish"
	"redflag/trust"
)

// rules are those of one policy, and say where they come from.
type rules struct {
	*Policy

	// set is the signed set from which they are taken; empty for a file and for the default.
	set string
}

// group is the machines of a fix that have the same rules.
type group struct {
	rules

	machines []*FixMachine // also those that the fix does not concern
}

// groups gives each machine the rules of its policy, or else the default.
func (f *Fix) groups(ctx context.Context, d *Finding) ([]group, error) {
	var known []rules
	for _, p := range f.Local {
		known = append(known, rules{Policy: p})
	}
	signed, unverified := f.signedRules(ctx)
	groups := divide(append(known, signed...), f.Default, d.all)
	if unverified == nil {
		return groups, nil
	}
	message, _ := warning(unverified)
	if slices.ContainsFunc(groups, func(g group) bool { return g.Policy == f.Default }) {
		return nil, api.Errorf(api.CodeConflict, "the rules of the machines' policy cannot be verified: %s", message).WithHint("pass a copy of the policy with --file")
	}
	f.Warn("only this computer's policies are used, because the rules of others cannot be verified: "+message, "redflag keys status shows the signatures")
	return groups, nil
}

// divide returns the groups that have a machine which lacks the fix. Of several policies, a machine gets the one with the
// fewest machines, because that was written for it. A policy for only some packages comes last.
func divide(known []rules, fallback *Policy, machines map[string]*FixMachine) []group {
	rank := map[*Policy]int{}
	for _, r := range known {
		for _, m := range machines {
			if r.Approval.Machines.Matches(m.record) {
				rank[r.Policy]++
			}
		}
		if len(r.Approval.Rule.Only) > 0 {
			rank[r.Policy] += len(machines)
		}
	}
	var groups []group
	for _, r := range known {
		groups = append(groups, group{rules: r})
	}
	slices.SortStableFunc(groups, func(a, b group) int { return cmp.Compare(rank[a.Policy], rank[b.Policy]) })
	groups = append(groups, group{rules: rules{Policy: fallback}})
	for _, id := range slices.Sorted(maps.Keys(machines)) {
		m := machines[id]
		i := slices.IndexFunc(groups, func(g group) bool { return g.Policy == fallback || g.Approval.Machines.Matches(m.record) })
		groups[i].machines = append(groups[i].machines, m)
	}
	return slices.DeleteFunc(groups, func(g group) bool { return len(inState(g.machines, FixMissing, FixNotRunning)) == 0 })
}

// setOfADate matches the name of the set that a policy signs on one of its dates.
var setOfADate = regexp.MustCompile(`^\d{4}-\d\d-\d\d-([A-Za-z0-9][A-Za-z0-9-]*)$`)

// signedRules returns the rules in the last signed set of each policy that has no local file.
func (f *Fix) signedRules(ctx context.Context) (all []rules, err error) {
	if f.OnlyLocal {
		return nil, nil
	}
	files, err := publish.Delegated(ctx, f.Client, f.Keys.Repo)
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, p := range f.Local {
		seen[p.Name] = true
	}
	roles, err := trust.Delegations(f.Keys.Repo.Targets())
	if err != nil {
		return nil, err
	}
	for _, role := range roles {
		if !role.PatchSetsOnly || files[role.Role] == nil {
			continue
		}
		signed, err := trust.CheckDelegated(f.Keys.Repo.Targets(), role.Role, files[role.Role], time.Now())
		if err != nil {
			return nil, err
		}
		for _, name := range newestSets(signed) {
			parts := setOfADate.FindStringSubmatch(name)
			if parts == nil || seen[parts[1]] {
				continue
			}
			set, err := readSigned(ctx, f.Client, signed, name)
			if err != nil {
				return nil, err
			}
			if policy := parts[1]; set.Policy == policy || signed.Policies[policy] != "" { // a set of 1.0.0 names no policy
				seen[policy] = true
				target := signed.Targets[api.TargetPath(api.PatchesArtifact, name)]
				all = append(all, rules{f.policyOf(ctx, policy, &target.Custom, set), name})
			}
		}
	}
	return all, nil
}

// newestSets returns the names of the signed patch sets, the latest date first.
func newestSets(signed trust.TargetsSummary) (names []string) {
	for _, t := range signed.Targets {
		if t.Custom.Name == api.PatchesArtifact {
			names = append(names, t.Custom.Version)
		}
	}
	slices.Sort(names)
	slices.Reverse(names)
	return names
}

// policyOf returns what a verified set says of its policy.
func (f *Fix) policyOf(ctx context.Context, name string, signed *api.TargetCustom, set *api.PatchSet) *Policy {
	approval := *f.Default.Approval
	approval.Machines = *cmp.Or(signed.ApprovedFor, &api.Selector{All: true})
	approval.Remove = set.Removals
	approval.KeepUnused = !set.RemoveUnused
	approval.RebootForServices = set.RebootForServices
	how := *cmp.Or(signed.Install, f.Default.Install)
	how.Confined = false // that follows from the key that signs
	p := &Policy{Name: name, Approval: &approval, Install: &how, Plan: f.Default.Plan}
	if last, err := get[api.Rollout](ctx, f.Client, "/v1/rollouts/"+signed.Version); err == nil {
		p.Plan = paceOf(&last.Plan)
	}
	return p
}

// paceOf returns the parts of a plan that make machines wait. No set has a plan, so this one is a node's word. A node
// could skip these parts anyway, but it must not get an operator's signature for passing a hold, a freeze or a window.
func paceOf(plan *api.Plan) api.Plan {
	return api.Plan{
		Waves: plan.Waves, RegionOrder: plan.RegionOrder, Soak: plan.Soak, SuccessPercent: plan.SuccessPercent, MaxFailurePercent: plan.MaxFailurePercent,
		Windows: plan.Windows, Gates: plan.Gates, PerSite: plan.PerSite, PerLabel: plan.PerLabel, FetchAhead: plan.FetchAhead, FetchWindows: plan.FetchWindows,
	}
}
