//go:build linux

package dashboard

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// shop is a machine with apt, and the package shop.
type shop struct {
	*harness.PrivateRoot
	source harness.PatchSource
}

// install installs a version of the package by hand. The source has the security update 2.0.
func (s shop) install(version string) {
	s.source.Use(s.PrivateRoot)
	s.Must("apt-get -q update && apt-get -qy install shop=" + version)
}

// conditionRows has a machine for each condition: what happens to it, and a part of the cause.
var conditionRows = map[api.ConditionCode]struct {
	agent, cause string
	build        func(shop)
}{
	api.ConditionUpToDate:     {"till-1", "has its security updates, and runs them", func(s shop) { s.install("2.0") }},
	api.ConditionNeedsUpdates: {"till-2", "missing for shop; nothing is planned", func(s shop) { s.install("1.0") }},
	api.ConditionScheduled: {"till-3", "rollout tonight will install them", func(s shop) {
		s.install("1.0")
		s.Scan()
		s.Approve("2027-01", "--to", "agent:"+s.Agent)
		later := time.Now().UTC().AddDate(0, 0, 3).Format("Mon") + " 02:00-03:00"
		s.Run("rollout", "create", "2027-01", "--to", "agent:"+s.Agent, "--window", later, "--rollout-id", "tonight")
	}},
	api.ConditionNeedsRestart: {"till-4", "no restart is planned", func(s shop) {
		s.install("2.0")
		s.Must("touch /run/reboot-required")
	}},
	api.ConditionUnknown: {"till-5", "scan failed", func(s shop) {
		s.install("2.0")
		s.Write("/etc/apt/sources.list", "dep http://127.0.0.1/ stable main\n", 0o644)
	}},
	api.ConditionNotManaged: {"till-6", "no package manager", func(s shop) {
		s.Must("rm -f /usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-query /usr/bin/dnf /usr/bin/zypper")
	}},
	api.ConditionBroken: {"till-7", "install printer 1.0 has failed, and the machine is not repaired", func(s shop) {
		s.install("2.0")
		s.Publish(s.Pack(harness.Deb{Name: "printer", Version: "1.0", Postinst: "exit 1", Postrm: "exit 1"}), "printer", "1.0", "--type", "deb")
		s.WantState("failed", s.RollOut("printer", "1.0"))
	}},
	api.ConditionSilent: {"till-8", "no longer contacts", func(s shop) {
		s.install("2.0")
		s.Scan()
		s.Must("pkill -STOP redflag")
	}},
	api.ConditionRevoked: {"till-9", "no longer a member", func(s shop) { s.Run("agents", "revoke", s.Agent) }},
	// The limit is one for all machines, so this one has its condition only after the others were looked at.
	api.ConditionOverdue: {"till-2", "missing for shop", nil},
}

// TestEveryViewAgreesOnEveryCondition builds a real machine in each condition, and looks at it in each view.
func TestEveryViewAgreesOnEveryCondition(t *testing.T) {
	t.Parallel()
	require.ElementsMatch(t, api.ConditionCodes, slices.Collect(maps.Keys(conditionRows)), "each condition needs a row")
	requireRowForEachView(t)
	chromium := needDashboard(t)
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Run("settings", "set", "poll.idle=2s")
	buildMachines(m)
	v := &viewer{Mesh: m, browser: newBrowser(m, chromium, n1.Runtime.API)}
	v.browser.open("/")
	v.browser.fill("Credential", operatorKey(m)+kb.Enter)
	v.browser.see("Needs attention")

	v.agreeOn(slices.DeleteFunc(slices.Clone(api.ConditionCodes), func(c api.ConditionCode) bool { return c == api.ConditionOverdue })...)
	v.browser.visit("conditions-overview", "/", "machines up to date")
	v.browser.visit("conditions-agents", "/agents", "till-9")
	v.browser.visit("conditions-agent", "/agents/till-4", "Next step")
	v.browser.visit("conditions-compliance", "/patches?tab=compliance", "Conditions")

	m.Run("agents", "revoke", conditionRows[api.ConditionScheduled].agent) // it would be overdue, too
	m.Run("agents", "revoke", conditionRows[api.ConditionNeedsRestart].agent)
	m.Run("settings", "set", "events.security_after=0s")
	v.agreeOn(api.ConditionOverdue)
	v.browser.requireQuiet()
}

func buildMachines(m *harness.Mesh) {
	var source harness.PatchSource
	var scanned []string
	for _, code := range api.ConditionCodes {
		row := conditionRows[code]
		if row.build == nil {
			continue
		}
		r := harness.NewPrivateSystem(m, nil, "/", row.agent, "--swarm-listen", "127.0.0.1:0")
		m.Run("agents", "label", row.agent, "site=shop-of-"+row.agent)
		if source.AptSource == nil {
			source = harness.NewPatchSource(m.T, r)
			source.Release("1.0", harness.Deb{Name: "shop"})
			source.Release("2.0", harness.Deb{Name: "shop"})
		}
		row.build(shop{r, source})
		if code != api.ConditionSilent && code != api.ConditionRevoked {
			scanned = append(scanned, "--to", "agent:"+row.agent)
		}
	}
	m.Finish(append([]string{"rollout", "create", "--kind", "scan", "--no-retry"}, scanned...)...)
}

// agreeOn waits until the machines of some rows have their conditions, and then asks each view once.
func (v *viewer) agreeOn(codes ...api.ConditionCode) {
	var machines []api.AgentCondition
	for _, code := range codes {
		row := conditionRows[code]
		var c api.Condition
		v.Eventually(row.agent+" is "+code.Words(), func() bool {
			if now := *v.AgentView(row.agent).Condition; now != c {
				c = now
				v.T.Log(row.agent, c)
			}
			return c.Code == code
		})
		require.Contains(v.T, c.Cause, row.cause)
		require.False(v.T, c.Since.IsZero(), "%s says since when", code)
		require.Equal(v.T, code.NeedsPerson(), c.Next != "", "%s has a next step only if it needs a person", code)
		machines = append(machines, api.AgentCondition{Agent: row.agent, Condition: c})
	}
	for _, view := range conditionViews {
		v.T.Log("view:", view.name)
		view.check(v, machines)
	}
}
