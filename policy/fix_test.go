package policy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/publish"
	"redflag/publish/ceremony"
)

func fixMachine(id string, state FixState, labels ...string) *FixMachine {
	m := &FixMachine{Agent: id, Fix: state, scanned: state != FixUnknown, record: &api.Agent{ID: id, Labels: map[string]string{}}}
	for _, label := range labels {
		m.record.Labels[label] = "yes"
	}
	return m
}

func policyFor(name string, machines api.Selector) *Policy {
	return &Policy{Name: name, Approval: &ceremony.Approval{Machines: machines}, Install: &api.Install{}}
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

func TestSomeMachineOfAFixGoesFirst(t *testing.T) {
	f := &Fix{Default: &Policy{Plan: api.Plan{MaxFailurePercent: 10}}}
	canaries, one, quarter := api.Wave{Labels: with("canary").Labels}, api.Wave{Agents: 1}, api.Wave{Percent: 25}
	a, b := fixMachine("a", FixMissing), fixMachine("b", FixMissing)
	for name, c := range map[string]struct {
		members      []*FixMachine
		policy, want []api.Wave
	}{
		"the canary is affected":  {[]*FixMachine{a, fixMachine("c", FixMissing, "canary")}, []api.Wave{canaries, quarter}, []api.Wave{canaries, quarter}},
		"the canary is offline":   {[]*FixMachine{a, fixMachine("c", FixUnknown, "canary")}, []api.Wave{canaries, quarter}, []api.Wave{one, quarter}},
		"no canary is affected":   {[]*FixMachine{a, b}, []api.Wave{canaries}, []api.Wave{one}},
		"the policy has no waves": {[]*FixMachine{a, b}, nil, []api.Wave{one}},
		"there is one machine":    {[]*FixMachine{a}, nil, nil},
	} {
		plan := f.planFor(api.Plan{Waves: c.policy}, c.members)
		require.Equal(t, c.want, plan.Waves, name)
		require.Equal(t, 10, plan.MaxFailurePercent, name)
		require.NoError(t, plan.Validate(), name)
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
	require.True(t, p.takeOver(&slow, &earlier, missing))
	require.Equal(t, "first.2", slow.Rollout.ID)
	require.False(t, slow.Started)

	earlier.Selector = with("till")
	require.False(t, p.takeOver(&Step{}, &earlier, missing), "that rollout does not have the machine")
}
