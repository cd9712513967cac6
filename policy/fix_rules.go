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
	// unknownPlan says why the plan that belongs to that set is not known, or is nil.
	unknownPlan error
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
	signed, silent, unverified := f.signedRules(ctx)
	known = append(known, signed...)
	markCanaries(known, d)
	groups := divide(known, f.Default, d.all)
	return groups, f.checkRules(groups, silent, unverified)
}

const useFileHint = "pass a copy of the policy: redflag patches fix CVE --file POLICY"

// checkRules returns an error if machines might get laxer rules than those of their policy. silent has the roles for
// patch sets of which the node shows no file.
func (f *Fix) checkRules(groups []group, silent []string, unverified error) error {
	usesDefault := false
	for _, g := range groups {
		if !g.lacksFix() {
			continue
		}
		if g.unknownPlan != nil {
			return g.unknownPlan
		}
		usesDefault = usesDefault || g.Policy == f.Default
	}
	if unverified != nil {
		message, _ := warning(unverified)
		if usesDefault {
			return api.Errorf(api.CodeConflict, "the rules of the machines' policy cannot be verified: %s", message).WithHint(useFileHint)
		}
		f.Warn("only this computer's policies are used, because the rules of others cannot be verified: "+message, "redflag keys status shows the signatures")
	}
	if !usesDefault || len(silent) == 0 {
		return nil
	}
	doubt := "the machines may have a policy whose rules are not known: the node shows nothing that the role " + silent[0] + " has signed"
	if f.Unattended {
		return api.Errorf(api.CodeConflict, "%s", doubt).WithHint(useFileHint + "; to use the default rules, repeat the command without --yes")
	}
	f.Warn(doubt, useFileHint)
	return nil
}

// lacksFix reports whether a machine of the group is known to lack the fix, or a restart for it.
func (g *group) lacksFix() bool { return len(inState(g.machines, FixMissing, FixNotRunning)) > 0 }

// divide returns the groups that lack the fix, or have a canary, whose rollout may be unfinished. Of several policies, a
// machine gets the one with the fewest machines, because that was written for it. Files come before signed sets, whose
// policy may be retired, and a policy for only some packages comes last.
func divide(known []rules, fallback *Policy, machines map[string]*FixMachine) []group {
	rank := map[*Policy]int{}
	for _, r := range known {
		for _, m := range machines {
			if r.Approval.Machines.Matches(m.record) {
				rank[r.Policy]++
			}
		}
		if r.set != "" {
			rank[r.Policy] += len(machines)
		}
		if len(r.Approval.Rule.Only) > 0 {
			rank[r.Policy] += 2 * len(machines)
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
	return slices.DeleteFunc(groups, func(g group) bool { return !g.lacksFix() && len(g.canaries()) == 0 })
}

// setOfADate matches the name of the set that a policy signs on one of its dates.
var setOfADate = regexp.MustCompile(`^\d{4}-\d\d-\d\d-([A-Za-z0-9][A-Za-z0-9-]*)$`)

// signedRules returns the rules in the last signed set of each policy that has no local file, and the roles for patch sets
// that have no file.
func (f *Fix) signedRules(ctx context.Context) (all []rules, silent []string, err error) {
	if f.OnlyLocal {
		return nil, nil, nil
	}
	files, err := publish.Delegated(ctx, f.Client, f.Keys.Repo)
	if err != nil {
		return nil, nil, err
	}
	seen := map[string]bool{}
	for _, p := range f.Local {
		seen[p.Name] = true
	}
	roles, err := trust.Delegations(f.Keys.Repo.Targets())
	if err != nil {
		return nil, nil, err
	}
	for _, role := range roles {
		if !role.PatchSetsOnly {
			continue
		}
		if files[role.Role] == nil {
			silent = append(silent, role.Role)
			continue
		}
		signed, err := trust.CheckDelegated(f.Keys.Repo.Targets(), role.Role, files[role.Role], time.Now())
		if err != nil {
			return nil, nil, err
		}
		for _, name := range newestSets(signed) {
			parts := setOfADate.FindStringSubmatch(name)
			if parts == nil || seen[parts[1]] {
				continue
			}
			set, err := readSigned(ctx, f.Client, signed, name)
			if err != nil {
				return nil, nil, err
			}
			if policy := parts[1]; set.Policy == policy || signed.Policies[policy] != "" { // a signed set may name no policy
				seen[policy] = true
				target := signed.Targets[api.TargetPath(api.PatchesArtifact, name)]
				all = append(all, f.rulesOf(ctx, policy, &target.Custom, set))
			}
		}
	}
	return all, silent, nil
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

// rulesOf returns what a verified set says of its policy.
func (f *Fix) rulesOf(ctx context.Context, name string, signed *api.TargetCustom, set *api.PatchSet) rules {
	approval := *f.Default.Approval
	approval.Machines = *cmp.Or(signed.ApprovedFor, &api.Selector{All: true})
	approval.Remove = set.Removals
	approval.KeepUnused = !set.RemoveUnused
	approval.RebootForServices = set.RebootForServices
	approval.ConfirmedOnly = true // as in every policy that does not say otherwise, which no set records
	last, err := get[api.Rollout](ctx, f.Client, "/v1/rollouts/"+signed.Version)
	if api.CodeOf(err) == api.CodeNotFound {
		err = api.Errorf(api.CodeNotFound, "the waves and windows of the policy %s are not known, because its last set %s has no rollout", name, signed.Version).
			WithHint(useFileHint)
	}
	p := &Policy{Name: name, Approval: &approval, Install: cmp.Or(signed.Install, f.Default.Install), Plan: paceOf(&last.Plan)}
	return rules{Policy: p, set: signed.Version, unknownPlan: err}
}

// paceOf returns the parts of a plan that make machines wait. No set has a plan, so this one is a node's word. A node
// could skip these parts anyway, but it must not get an operator's signature for passing a hold, a freeze or a window.
func paceOf(plan *api.Plan) api.Plan {
	return api.Plan{
		Waves: namedWaves(plan), RegionOrder: plan.RegionOrder, Soak: plan.Soak, SuccessPercent: plan.SuccessPercent, MaxFailurePercent: plan.MaxFailurePercent,
		Windows: plan.Windows, Gates: plan.Gates, PerSite: plan.PerSite, PerLabel: plan.PerLabel, FetchAhead: plan.FetchAhead, FetchWindows: plan.FetchWindows,
		NoFailures: plan.NoFailures, NoSoak: plan.NoSoak, NoSiteLimit: plan.NoSiteLimit, NoEarlyDownload: plan.NoEarlyDownload,
	}
}

// namedWaves returns the waves of a rollout's plan, unless the cluster has chosen them for that rollout's machines.
func namedWaves(plan *api.Plan) []api.Wave {
	if plan.DefaultWaves {
		return nil
	}
	return plan.Waves
}
