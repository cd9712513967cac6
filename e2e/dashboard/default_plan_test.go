package dashboard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestFormsLeaveThePlanToTheCluster creates rollouts for a shop with four tills, of which one is off.
func TestFormsLeaveThePlanToTheCluster(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Run("settings", "set", "rollout.soak=17m")
	b := newBrowser(m, chromium, n1.Runtime.API)
	b.excuse("status of 401")
	b.signIn(m)
	tills, _ := m.Agents(n1, 4, "site=shop")
	tills["a4"].Kill()
	for _, version := range []string{"1", "2", "3"} {
		m.Publish(version, []byte(version))
	}

	b.installsByDefault(m)
	b.typesZeros(m)
	b.steersWhatIsDone(m)
	b.rebootsByDefault(m)
	b.asksBeforeUninstall(m, "a4")
	b.requireQuiet()
}

// rollout returns the rollout that the page shows.
func (b *browser) rollout(m *harness.Mesh) (r api.Rollout) {
	b.t.Helper()
	b.see("Correlation")
	m.RunJSON(&r, "rollout", "show", b.here())
	return r
}

// seeDefaultPlan waits until the page describes the default plan of the shop.
func (b *browser) seeDefaultPlan() {
	b.t.Helper()
	b.see("first 1 machine, then the rest (the default)")
	b.see("halts if more than 10 % of a wave fail")
	b.see("stay healthy for 17m")
	b.see("half of a site at a time")
}

func (b *browser) requireDefaultPlan(m *harness.Mesh) {
	b.t.Helper()
	plan := b.rollout(m).Plan
	require.True(b.t, plan.DefaultWaves)
	require.Equal(b.t, []api.Wave{{Agents: 1}}, plan.Waves)
	require.Zero(b.t, plan.SuccessPercent)
	require.Equal(b.t, 10, plan.MaxFailurePercent)
	require.Equal(b.t, api.Duration(17*time.Minute), plan.Soak)
	require.True(b.t, plan.HalfSite)
	b.seeDefaultPlan()
}

func (b *browser) installsByDefault(m *harness.Mesh) {
	b.open("/rollouts/new?artifact=app&version=1&select=all")
	b.seeDefaultPlan()
	b.see("redflag rollout create app --version 1 --to all --watch")
	b.until("the setting is the hint of the empty soak", `document.querySelector('input[placeholder="17m"]')?.value === ""`)
	b.shoot("default-new-rollout")
	b.click("Create…")
	b.shoot("default-confirm")
	b.confirm("Start on 4 machines")
	b.requireDefaultPlan(m)
	b.see("Waiting for the soak of 1 agent")
	b.shoot("default-rollout")
	b.click("Roll back…")
	b.see("The rollback has concurrency limits: half of a site at a time")
	m.Run("rollout", "abort", b.here())
}

func (b *browser) typesZeros(m *harness.Mesh) {
	b.open("/rollouts/new?artifact=app&version=2&select=all")
	b.click("All machines in one wave")
	for _, label := range []string{"Soak", "Halt if more fail than", "Machines per site"} {
		b.fill(label, "0")
	}
	b.see("--wave 100% --max-failure-ratio 0 --soak 0s --per-site 0 --watch")
	b.see("no limit for a site")
	b.shoot("zeros-new-rollout")
	b.click("Create…")
	b.confirm("Start on 4 machines")
	r := b.rollout(m)
	require.Equal(b.t, 1, r.Waves)
	require.True(b.t, r.Plan.NoFailures)
	require.True(b.t, r.Plan.NoSoak)
	require.True(b.t, r.Plan.NoSiteLimit)
	for _, text := range []string{"all machines in one wave", "halts at the first failure", "machines are not watched", "no limit for a site", "3 of 4 machines finished"} {
		b.see(text)
	}
}

// steersWhatIsDone finds a rollout that still watches three tills and waits for the fourth, and aborts it.
func (b *browser) steersWhatIsDone(m *harness.Mesh) {
	const left = "3 machines are still watched, and 1 offline machine follows when it is back"
	m.Run("rollout", "create", "app@3", "--to", "all", "--wave", "100%", "--per-site", "0", "--rollout-id", "watched")
	b.open("/")
	b.seeRow("app 3", left)
	b.shoot("done-overview")
	b.open("/rollouts/watched")
	b.see(left)
	require.Equal(b.t, api.RolloutDone, b.rollout(m).State)
	b.shoot("done-rollout")
	b.click("Abort…")
	b.confirm("Abort for 1 machine")
	b.seeRow("a4", "cancelled")
}

// rebootsByDefault reboots nothing, because these agents run without --allow-reboot.
func (b *browser) rebootsByDefault(m *harness.Mesh) {
	b.open("/tasks")
	b.click("Reboot…")
	b.refill("Machines", "site=shop")
	b.seeDefaultPlan()
	b.shoot("default-reboot")
	b.confirm("Reboot 4 machines")
	b.requireDefaultPlan(m)
}
