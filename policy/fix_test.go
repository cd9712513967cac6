package policy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/policy/drafting"
	"redflag/publish"
)

func fixMachine(id string, state FixState, labels ...string) *FixMachine {
	m := &FixMachine{Agent: id, Fix: state, scanned: state != FixUnknown, record: &api.Agent{ID: id, Labels: map[string]string{}}}
	for _, label := range labels {
		m.record.Labels[label] = "yes"
	}
	return m
}

func policyFor(name string, machines api.Selector) *Policy {
	return &Policy{Name: name, Approval: &drafting.Approval{Machines: machines}, Install: &api.Install{}}
}

func with(label string) api.Selector { return api.Selector{Labels: map[string]string{label: "yes"}} }

func findingOf(machines ...*FixMachine) *Finding {
	d := &Finding{all: map[string]*FixMachine{}}
	for _, m := range machines {
		d.all[m.Agent] = m
	}
	return d
}

func TestEachMachineOfAFixHasOnePolicy(t *testing.T) {
	browsers := policyFor("browsers", with("till"))
	browsers.Approval.Rule = publish.PatchRule{Only: []string{"chromium"}}
	known := []rules{{Policy: browsers}, {Policy: policyFor("shops", with("shop"))}, {Policy: policyFor("tills", with("till"))}, {Policy: policyFor("lab", with("lab"))}}
	d := findingOf(fixMachine("till", FixMissing, "shop", "till"), fixMachine("office", FixNotRunning, "shop"), fixMachine("scale", "", "shop"),
		fixMachine("lab", FixUnknown, "lab"), fixMachine("stray", FixMissing))

	got := map[string][]string{}
	for _, g := range divide(known, policyFor("", api.Selector{All: true}), d.all) {
		got[g.Name] = namesOf(g.machines)
	}
	require.Equal(t, map[string][]string{"tills": {"till"}, "shops": {"office", "scale"}, "": {"stray"}}, got)
}

func TestAFileOutranksASignedSet(t *testing.T) {
	known := []rules{{Policy: policyFor("live", api.Selector{All: true})}, {Policy: policyFor("retired", with("till")), set: "2026-01-01-retired"}}
	d := findingOf(fixMachine("till", FixMissing, "till"), fixMachine("office", FixMissing))
	groups := divide(known, policyFor("", api.Selector{All: true}), d.all)
	require.Len(t, groups, 1)
	require.Equal(t, "live", groups[0].Name)
}

func TestAFixNeverFallsToLaxerRules(t *testing.T) {
	status := http.StatusOK
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, map[int]string{http.StatusOK: `{"plan":{"per_site":1}}`, http.StatusNotFound: `{"code":"not_found","message":"gone"}`}[status])
	}))
	defer node.Close()
	var warned string
	runner := &Runner{Client: &api.Client{HTTP: node.Client(), Servers: []string{node.URL}}, Warn: func(message, _ string) { warned = message }}
	f := &Fix{Runner: runner, Default: policyFor("", api.Selector{All: true})}
	missing := []*FixMachine{fixMachine("a", FixMissing)}
	signed := func() group {
		target := &api.TargetCustom{Version: "2027-01-01-monthly", Install: &api.Install{Confined: true}}
		return group{f.rulesOf(t.Context(), "monthly", target, &api.PatchSet{}), missing}
	}
	g := signed()
	require.NoError(t, f.checkRules([]group{g}, nil, nil))
	require.Equal(t, 1, g.Plan.PerSite)
	require.True(t, g.Install.Confined && g.Approval.ConfirmedOnly)

	status = http.StatusForbidden
	require.Error(t, f.checkRules([]group{signed()}, nil, nil))
	status = http.StatusNotFound
	_, next := warning(f.checkRules([]group{signed()}, nil, nil))
	require.Equal(t, useFileHint, next)

	byDefault := []group{{rules{Policy: f.Default}, missing}}
	require.NoError(t, f.checkRules(byDefault, []string{"timer"}, nil))
	require.Contains(t, warned, "the role timer")
	f.Unattended = true
	require.ErrorContains(t, f.checkRules(byDefault, []string{"timer"}, nil), "the role timer")
	require.NoError(t, f.checkRules([]group{g}, []string{"timer"}, nil))
}

func TestOnlyEvidenceMakesAMachineFixed(t *testing.T) {
	r := newRig(t)
	d := findingOf(fixMachine("offline", FixUnknown))
	ids := []string{"blind", "fine", "hidden", "offline", "restart", "unread", "windows"}
	for _, id := range ids {
		if d.all[id] == nil {
			d.all[id] = fixMachine(id, FixRunning)
		}
	}
	r.answers["/v1/patches/agents"] = map[string][]api.PatchAgent{"items": {
		{Agent: "blind", Reboot: "kernel", Caveat: api.Caveat{Cause: api.CaveatOldLists}},
		{Agent: "offline", Reboot: "kernel"},
		{Agent: "restart", Reboot: "kernel"},
		{Agent: "unread", Caveat: api.Caveat{Cause: api.CaveatUnread}},
		{Agent: "windows", Caveat: api.Caveat{Cause: api.CaveatNoManager}},
	}}
	r.answers["/v1/agents/fine"] = api.Agent{Inventory: &api.Inventory{}}
	r.answers["/v1/agents/hidden"] = api.Agent{Inventory: &api.Inventory{ServicesUnknown: true}}
	f := &Fix{Runner: r.Runner, CVEs: []string{"CVE-2027-1001"}}
	require.NoError(t, f.findDoubts(t.Context(), d, ids))
	require.NoError(t, f.findHiddenServices(t.Context(), d, ids))

	got := map[FixState][]string{}
	for _, id := range ids {
		got[d.all[id].Fix] = append(got[d.all[id].Fix], id)
	}
	require.Equal(t, map[FixState][]string{
		FixUnknown: {"blind", "hidden", "offline", "unread"}, FixRunning: {"fine"}, FixNotRunning: {"restart"}, "": {"windows"},
	}, got)
	require.Equal(t, []string{"windows"}, d.Unmanaged)
}

// rebootsFor plans a fix for a canary and a till, which have a policy each, and reboot always.
func rebootsFor(canary FixState) (*planning, []group) {
	d := findingOf(fixMachine("canary", canary, "canary"), fixMachine("till", FixNotRunning, "till"))
	d.packages = []string{"libtls"}
	known := []rules{{Policy: policyFor("tills", with("till"))}, {Policy: policyFor("canaries", with("canary"))}}
	known[0].Approval.Tested = new(with("canary"))
	for _, r := range known {
		r.Install.Reboot = api.RebootAlways
		r.Plan.Soak = 7
	}
	f := &Fix{Packages: d.packages, Machines: api.Selector{All: true}, Default: policyFor("", api.Selector{All: true})}
	markCanaries(known, d)
	return &planning{Fix: f, finding: d}, divide(known, f.Default, d.all)
}

func TestPoliciesWithoutACanaryWait(t *testing.T) {
	p, groups := rebootsFor(FixNotRunning)
	steps, problems := p.stepsFor(t.Context(), groups)
	require.Empty(t, problems)
	first := steps[0].Rollout
	require.Equal(t, []string{"canary"}, steps[0].Agents)
	require.Equal(t, api.Duration(7), first.Plan.Soak)
	require.Equal(t, []string{first.ID}, steps[1].After)

	p, groups = rebootsFor("") // the command is repeated while the canary soaks
	p.all = []api.Rollout{{ID: first.ID, Kind: first.Kind, Selector: first.Selector, State: api.RolloutRunning}}
	steps, _ = p.stepsFor(t.Context(), groups)
	require.True(t, steps[0].Started)
	require.Equal(t, []string{first.ID}, steps[1].After)

	p.all[0].State, p.all[0].Soaking = api.RolloutDone, 1
	steps, _ = p.stepsFor(t.Context(), groups)
	require.Equal(t, []string{first.ID}, steps[1].After, "a rollout is done before its soak ends")

	p.all[0].Soaking = 0
	steps, _ = p.stepsFor(t.Context(), groups)
	require.Len(t, steps, 1)
	require.Empty(t, steps[0].After)
}

func TestNothingFollowsAnInstallThatCannotBePlanned(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer node.Close()
	p, groups := rebootsFor(FixMissing)
	canaries := &groups[1]
	canaries.Approval.Client = &api.Client{HTTP: node.Client(), Servers: []string{node.URL}}
	canaries.machines = append(canaries.machines, fixMachine("second", FixNotRunning))
	steps, problems := p.stepsFor(t.Context(), groups)
	require.Empty(t, steps)
	require.ErrorContains(t, problems[1], "nothing is done on till, because the fix cannot be tried on canary first")
}

func TestAFixRebootsNoMachineIntoABlockedPackage(t *testing.T) {
	p, groups := rebootsFor(FixNotRunning)
	p.blocks = []api.PatchBlock{
		{Versions: []api.PackageVersion{{Name: "shop"}}},
		{Versions: []api.PackageVersion{{Name: "libtls", Version: "2"}}, Scope: new(with("till"))},
	}
	steps, problems := p.stepsFor(t.Context(), groups)
	require.Len(t, steps, 1)
	require.Equal(t, []string{"canary"}, steps[0].Agents)
	require.ErrorContains(t, problems[0], "no reboot of till, because a package of the fix is blocked: libtls 2")
}

func TestNowKeepsTheWindowsForLateMachines(t *testing.T) {
	nights := []api.Window{{Zone: "UTC"}}
	plan := (&Fix{Now: true}).hurried(api.Plan{Windows: nights, FetchWindows: nights})
	require.Equal(t, api.Plan{Windows: nights, FetchWindows: nights, IgnoreWindows: true}, plan)
}

func TestFixLeavesOutCanariesThatProveNothing(t *testing.T) {
	f := &Fix{}
	canaries, one, quarter := api.Wave{Labels: with("canary").Labels}, api.Wave{Agents: 1}, api.Wave{Percent: 25}
	a, b := fixMachine("a", FixMissing), fixMachine("b", FixMissing)
	for name, c := range map[string]struct {
		members      []*FixMachine
		policy, want []api.Wave
	}{
		"the canary is affected":  {[]*FixMachine{a, fixMachine("c", FixMissing, "canary")}, []api.Wave{canaries, quarter}, []api.Wave{canaries, quarter}},
		"the canary is offline":   {[]*FixMachine{a, fixMachine("c", FixUnknown, "canary")}, []api.Wave{canaries, quarter}, []api.Wave{one, quarter}},
		"no canary is affected":   {[]*FixMachine{a, b}, []api.Wave{canaries}, []api.Wave{one}},
		"the policy has no waves": {[]*FixMachine{a, b}, nil, nil},
	} {
		plan := f.planFor(api.Plan{Waves: c.policy}, c.members)
		require.Equal(t, fmt.Sprint(c.want), fmt.Sprint(plan.Waves), name)
		require.NoError(t, plan.Validate(), name)
		require.True(t, plan.HasFailureLimit(), name)
	}
}

func TestFixLeavesOtherMachinesAlone(t *testing.T) {
	a, b := fixMachine("a", FixMissing, "till"), fixMachine("b", FixMissing, "till")
	d := findingOf(a, b, fixMachine("office", FixMissing))
	tills := &group{rules{Policy: policyFor("tills", with("till"))}, []*FixMachine{a, b}}
	f := &Fix{Machines: api.Selector{All: true}}
	require.Equal(t, with("till"), f.selectorOf(tills, d, tills.machines))
	require.Equal(t, api.Selector{Agents: []string{"a"}}, f.selectorOf(tills, d, tills.machines[:1]))

	f.Machines = with("berlin") // d has only the machines of the fix, and other tills may exist
	require.Equal(t, api.Selector{Agents: []string{"a", "b"}}, f.selectorOf(tills, d, tills.machines))
}

func TestANodeCannotHurryAFix(t *testing.T) {
	claimed := api.Plan{Soak: 7, Urgent: true, IgnoreWindows: true, OverrideHoldsAfter: 1}
	require.Equal(t, api.Plan{Soak: 7}, paceOf(&claimed))
}

func TestRepeatedFixNeverPassesAHalt(t *testing.T) {
	p := &planning{Fix: &Fix{Now: true}, all: []api.Rollout{{ID: "first"}}}
	missing := []*FixMachine{fixMachine("a", FixMissing)}
	earlier := api.Rollout{ID: "first", State: api.RolloutHalted, Selector: api.Selector{All: true}}
	var halted, slow Step
	require.True(t, p.takeOver(&halted, &earlier, missing))
	require.True(t, halted.Started)

	earlier.State = api.RolloutRunning
	earlier.Plan.Soak = 7
	require.True(t, p.takeOver(&slow, &earlier, missing))
	require.Equal(t, "first.2", slow.Rollout.ID)
	require.False(t, slow.Started)
	require.Equal(t, earlier.Plan.Soak, slow.Rollout.Plan.Soak, "the canary may be in its soak")
	require.Equal(t, "first", slow.Beside)

	earlier.Selector = with("till")
	require.False(t, p.takeOver(&Step{}, &earlier, missing), "that rollout does not have the machine")
}

func TestFixFollowsWhatAPolicyHasNamed(t *testing.T) {
	zeros := api.Plan{NoFailures: true, NoSoak: true, NoSiteLimit: true, NoEarlyDownload: true}
	last := zeros
	last.Waves, last.DefaultWaves, last.Completed = []api.Wave{{Agents: 1}, {Percent: 10}}, true, true
	require.Equal(t, zeros, paceOf(&last))
}

func TestLabelledCanariesGoFirstWithoutAWave(t *testing.T) {
	canary, till := fixMachine("canary", FixMissing), fixMachine("till", FixMissing)
	canary.record.Labels[api.CanaryLabel] = api.CanaryRing
	markCanaries([]rules{{Policy: policyFor("weekly", api.Selector{All: true})}}, findingOf(canary, till))
	require.True(t, canary.isCanary)
	require.False(t, till.isCanary)
}

func TestCanaryProvesAFixAfterItsSoak(t *testing.T) {
	r := &api.Rollout{State: api.RolloutDone, Counts: map[api.State]int{api.StateSucceeded: 1}, Soaking: 1}
	require.False(t, Proves(r))
	r.Soaking = 0
	require.True(t, Proves(r))
	r.Unwell = 1
	require.False(t, Proves(r))
	r.Wave, r.Waves, r.Soaking, r.Counts[api.StateSucceeded] = 2, 2, 5, 1000
	require.True(t, Proves(r), "its canaries have passed their soak, and one crash among the others has not halted it")
}

func TestRepeatedFixContinuesADoneRolloutOnlyForItsOfflineMachines(t *testing.T) {
	p := &planning{Fix: &Fix{}}
	missing := []*FixMachine{fixMachine("a", FixMissing)}
	done := api.Rollout{State: api.RolloutDone, Selector: api.Selector{All: true}, Counts: map[api.State]int{api.StateKeptBack: 1}, Soaking: 1}
	require.False(t, p.takeOver(&Step{}, &done, missing), "it would not try the machine again")
	done.Counts[api.StatePending] = 1
	require.True(t, p.takeOver(&Step{}, &done, missing))
}

func TestFixNeverReachesAllMachinesAtOnceUnasked(t *testing.T) {
	r := newRig(t)
	f, s := &Fix{Runner: r.Runner}, &Step{Agents: []string{"a", "b"}}
	r.answers["/v1/price"] = api.Price{Plan: &api.Plan{Waves: []api.Wave{{Agents: 1}}, DefaultWaves: true, Completed: true}}
	require.NoError(t, f.completePlan(t.Context(), s))
	require.True(t, s.Plan.DefaultWaves)
	r.answers["/v1/price"] = api.Price{}
	require.ErrorContains(t, f.completePlan(t.Context(), s), "no machine would go first")

	r.answers["/v1/price"] = "no price"
	s.Plan = nil
	require.ErrorContains(t, f.completePlan(t.Context(), s), "has not said which machines would go first")
	s.Rollout.Plan.Waves = []api.Wave{{Agents: 1}}
	require.NoError(t, f.completePlan(t.Context(), s))
}
