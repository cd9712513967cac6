//go:build linux

package dashboard

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestEverydayTasks does each task of the page Tasks, and then looks at the machines.
func TestEverydayTasks(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Env = []string{"REDFLAG_PLAIN_KEYS=false", "REDFLAG_PASSPHRASE=" + keysPassphrase, "XDG_CACHE_HOME=" + m.Path("cache")}
	m.Found()
	till := vulnerableTill(m)
	b := newBrowser(m, chromium, startDashboard(m))
	b.excuse("status of 400") // a wrong passphrase
	b.open("/" + regexp.MustCompile(`#code=\w+`).FindString(m.Log("dashboard")))
	b.see("founder (admin)")

	b.excludes(m, till)
	b.fixes(m, till)
	b.rollsTheFixBack(till)
	b.reboots(till)
	b.pausesPolicy(m)
	b.addsReplacesAndRemoves(m)
	b.requireQuiet()
}

// vulnerableTill returns a machine that has not seen the fixes of its packages shop and scale yet. Its reboot only
// restarts its agent.
func vulnerableTill(m *harness.Mesh) *harness.PrivateRoot {
	r := harness.NewPrivateSystem(m, nil, "/", "till-1", "--swarm-listen", "127.0.0.1:0", "--allow-reboot", "--reboot-command", "/root/reboot", "--boot-id-file", "/root/boots")
	r.Write("/root/boots", "0\n", 0o644)
	r.Write("/root/reboot", "#!/bin/sh\necho 1 >>/root/boots\nkill $(cat /run/agent.pid)\n", 0o755)
	s := harness.NewPatchSource(m.T, r)
	s.Release("1.0", harness.Deb{Name: "shop"}, harness.Deb{Name: "scale"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop scale")
	for _, name := range []string{"shop", "scale"} {
		log := fmt.Sprintf("%s (2.0) stable; urgency=high\n\n  * Fix CVE-2026-1001.\n\n%[1]s (1.0) stable; urgency=low\n", name)
		s.Release("2.0", harness.Deb{Name: name, Files: map[string]string{"usr/share/doc/" + name + "/changelog.Debian": log}})
	}
	r.Must("rm /var/lib/apt/lists/*Release") // the source has changed within the same second
	return r
}

// task presses a button in a card of the page Tasks.
func (b *browser) task(card, button string) {
	b.t.Helper()
	b.open("/tasks")
	b.run(card, chromedp.Click(fmt.Sprintf(`//section[@aria-label=%q]//*[self::a or self::button][normalize-space(.)=%q]`, card, button), chromedp.NodeVisible))
}

func (b *browser) excludes(m *harness.Mesh, till *harness.PrivateRoot) {
	const reason = "the scale is certified with 1.0"
	b.task("Exclude a package", "Exclude a package…")
	b.fill("Packages", "scale")
	b.refill("Machines", till.Agent)
	b.see("This picks 1 machine")
	b.fill("Reason", reason)
	b.shoot("task-exclude")
	b.confirm("Exclude")
	b.seeRow("scale", reason)
	require.Regexp(b.t, "scale .*agent:till-1", m.Run("patches", "exclude"))
}

func (b *browser) fixes(m *harness.Mesh, till *harness.PrivateRoot) {
	b.task("Fix a CVE", "Fix a CVE…")
	b.fill("CVE or package", "cve-2026-1001")
	b.shoot("task-fix")
	b.click("Find affected machines")
	b.seeRow(till.Agent, "missing")
	b.see("shop 2.0")
	b.see("Left out by exclusion")
	b.shoot("task-fix-plan")
	b.fill("Passphrase", "wrong"+kb.Enter)
	b.see("passphrase is wrong")
	require.NotContains(b.t, m.Run("artifacts"), "fix")
	b.fill("Passphrase", keysPassphrase+kb.Enter)
	b.see("is not complete") // scale has the flaw too
	b.seeRow("patches (fix for CVE-2026-1001 of ", "1 of 1")
	b.shoot("task-fix-result")
	require.Equal(b.t, "2.0 install ok installed", till.Dpkg("shop"))
	require.Equal(b.t, "1.0 install ok installed", till.Dpkg("scale"))

	b.open("/patches/fix?what=shop")
	b.click("Find affected machines")
	b.see("is missing an update for shop")
}

func (b *browser) rollsTheFixBack(till *harness.PrivateRoot) {
	b.task("Roll back", "Roll back…")
	b.shoot("task-rollback")
	b.confirm("Roll back 1 machine")
	b.see("1 of 1 machine finished")
	require.Equal(b.t, "1.0 install ok installed", till.Dpkg("shop"))
}

// reboots follows the next step of a machine that runs old code.
func (b *browser) reboots(till *harness.PrivateRoot) {
	boots := till.Must("cat /root/boots")
	till.Must("touch /run/reboot-required")
	till.Scan()
	b.open("/agents/" + till.Agent)
	b.run("take the next step", chromedp.Click(`//section[@aria-label="Condition"]//a[normalize-space(.)="Reboot…"]`, chromedp.NodeVisible))
	b.see("This picks 1 machine")
	b.shoot("task-reboot")
	b.confirm("Reboot 1 machine")
	b.see("1 of 1 machine finished")
	require.Equal(b.t, strings.Count(boots, "1")+1, strings.Count(till.Must("cat /root/boots"), "1"))
}

func (b *browser) pausesPolicy(m *harness.Mesh) {
	timer := m.DelegatePatchSets("timer", "*-monthly")
	require.NoError(b.t, os.WriteFile(m.Path("monthly.yaml"), []byte("when: second tuesday 06:00-09:00 UTC\nsecurity: true\nscan: false\n"), 0o600))
	_, _, _ = m.Try("patches", "run", "--file", m.Path("monthly.yaml"), "--keys", timer) // it reports, although the rollback has blocked the only update
	b.task("Pause a policy", "Pause…")
	b.fill("Reason", "stocktaking")
	b.shoot("task-pause")
	b.confirm("Pause")
	b.see("monthly is paused")
	require.Contains(b.t, m.Run("policies", "show", "monthly"), "stocktaking")
	b.visit("task-overview", "/", "The policy monthly is paused")
	b.visit("task-policies", "/patches?tab=policies", "stocktaking")
	b.click("Resume…")
	b.confirm("Resume")
	m.Eventually("the pause has ended", func() bool { return !strings.Contains(m.Run("policies", "show", "monthly"), "stocktaking") })
}

func (b *browser) addsReplacesAndRemoves(m *harness.Mesh) {
	enrol := func(dir string) {
		b.confirm("Show the command")
		b.see("Paste this on")
		token := regexp.MustCompile(`rf1\.[\w.-]+`).FindString(b.eval(`document.querySelector('[role="dialog"] pre').innerText`))
		m.Start(dir, "agent", "--id", "till-2", "--region", "eu", "--data-dir", m.Path(dir), "--node", m.First.Runtime.Mesh, "--swarm-listen", "127.0.0.1:0", "--token", token)
	}
	b.task("Add a machine", "Add machines")
	b.fill("Labels", "site=oslo")
	enrol("old")
	m.Retry("the machine enrols", "agents", "show", "till-2")
	old := m.AgentView("till-2")

	b.task("Replace a machine", "Replace…")
	b.fill("Machine", "till-2")
	b.shoot("task-replace")
	enrol("new")
	b.see("--id till-2")
	m.Eventually("the new machine takes its place", func() bool { return m.AgentView("till-2").KeyID != old.KeyID })
	require.Equal(b.t, "oslo", m.AgentView("till-2").Labels["site"])

	b.task("Remove a machine", "Remove…")
	b.fill("Machine", "till-2")
	b.fill("Reason", "the shop has closed")
	b.shoot("task-remove")
	b.confirm("Remove till-2")
	b.see("no longer a member")
	require.False(b.t, m.AgentView("till-2").RevokedAt.IsZero())
}
