//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

const keysPassphrase = "a passphrase for the test"

// TestDashboardWithFailures is a bad morning at "redflag dashboard": a machine is off, the
// package manager of another one is broken, and an update fails on a third.
func TestDashboardWithFailures(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	needPrivateRoots(t)
	m := newMesh(t)
	m.env = []string{"REDFLAG_PLAIN_KEYS=false", "REDFLAG_PASSPHRASE=" + keysPassphrase, "XDG_CACHE_HOME=" + m.path("cache")}
	n1 := m.found()
	m.agent("till-berlin-1", "eu", n1, "--label", "site=berlin")
	m.agent("till-berlin-hauptbahnhof-platform-12", "eu", n1, "--label", "site=berlin")
	off := m.agent("till-paris-1", "eu", n1, "--label", "site=paris")
	good, bad, broken := outdatedMachines(m)
	off.kill()

	b := newBrowser(m, chromium, m.dashboard())
	b.excuse("status of 400", "status of 401") // a wrong passphrase, a wrong token
	b.signIn(m)
	b.actsOnSeveral(m, good, bad, broken)
	b.approves(m)
	b.installsPatches(m)
	require.Equal(t, "2.0 install ok installed", good.dpkg("shop"))
	require.Equal(t, "1.0 install ok installed", good.dpkg("linux-image-test"))
	require.Equal(t, "1.0 install ok installed", bad.dpkg("shop"))
	b.open("/agents")
	b.seeRow(good.agent, "patches 2026.10")
	require.Equal(t, 1, strings.Count(b.eval("document.body.innerText"), "2026.10"), "a failed set is not installed")
	b.answersEvents(m, bad)
	b.asksAboutPackages(m, good, bad)
	b.exportsAudit(m)
	b.visit("fleet-mirror", "/packages", "Saved on the WAN") // its former address
	b.visit("fleet-swarm", "/swarm", "Transfers between regions")
	b.visit("fleet-command", b.first("/commands?state=any+failure&agent="+bad.agent), "Why it failed")
	b.visit("fleet-machines", "/patches?by=machine", "is not known on line 1")
	b.visit("fleet-silent", "/agents/till-paris-1", "Latest log lines")
	b.requireQuiet()
}

// outdatedMachines returns three machines that lack updates. The update of shop fails on bad, and
// apt does not work on broken.
func outdatedMachines(m *mesh) (good, bad, broken *privateRoot) {
	good, bad, broken = newPrivateRootOf(m), newPrivateRootOf(m), newPrivateRootOf(m)
	s := newPatchSource(m.t, good)
	shop, kernel := deb{name: "shop"}, deb{name: "linux-image-test"}
	s.release("1.0", shop, kernel)
	for _, r := range []*privateRoot{good, bad} {
		s.use(r)
		r.must("apt-get -q update && apt-get -qy install shop linux-image-test")
	}
	shop.postinst = "if test -e /root/bad; then echo the database cannot be migrated; exit 1; fi"
	shop.files = map[string]string{
		"usr/share/doc/shop/changelog.Debian": "shop (2.0) stable; urgency=high\n\n  * Fix CVE-2026-1001 and CVE-2026-1002.\n\nshop (1.0) stable; urgency=low\n",
	}
	s.release("2.0", shop, kernel)
	good.must("apt-get -q update")
	bad.must("apt-get -q update && touch /root/bad")
	s.use(broken)
	broken.write("/etc/apt/sources.list", "dep http://127.0.0.1/ stable main\n", 0o644)
	m.run("agents", "label", good.agent, "site=oslo")
	m.run("agents", "label", bad.agent, "site=rome")
	return good, bad, broken
}

// dashboard starts "redflag dashboard" and returns its address.
func (m *mesh) dashboard() (base string) {
	m.start("dashboard", "dashboard", "--listen", "127.0.0.1:0", "--credential", m.path("n1", "operator.json"), "--keys", m.path("keys"))
	m.eventually("the dashboard listens", func() bool {
		base = regexp.MustCompile(`http://[\d.:]+`).FindString(m.log("dashboard"))
		return base != ""
	})
	return base
}

// actsOnSeveral finds machines by a part of their names, then scans, labels and sorts them.
func (b *browser) actsOnSeveral(m *mesh, good, bad, broken *privateRoot) {
	b.open("/agents")
	b.fill("Filter agents", "OOT")
	b.see("3 of 6 agents shown")
	b.run("select all", chromedp.Click(field("Select all on this page")))
	b.click("Scan…")
	b.confirm("Scan 3 machines")
	b.seeRow(good.agent, "2 security")
	b.seeRow(bad.agent, "2 security")
	b.click("Label…")
	b.fill("Labels", "role=server")
	b.confirm("Label 3 agents")
	m.eventually("they have the label", func() bool { return strings.Count(m.run("agents"), "role=server") == 3 })
	b.until("the dialog closes", `!document.querySelector('[role="dialog"]')`)
	b.click("Clear")
	b.click("State")
	b.until("the silent machine is first", `document.querySelector("tbody tr").innerText.includes("till-paris-1")`)
	b.until("each machine has one line", `[...document.querySelectorAll("tbody tr")].every(r => r.offsetHeight < 40)`)
	b.shoot("fleet-agents")
	b.click("Reboot…")
	b.see("3 agents in 1 region")
	b.see("redflag rollout create --kind reboot --to agent:")

	b.open("/agents/" + broken.agent)
	b.see("is not known on line 1")
	require.NotContains(b.t, b.eval("document.body.innerText"), "up to date")
	require.NotContains(b.t, b.eval("document.body.innerText"), "never, with package lists")
	b.shoot("fleet-agent")
}

// approves signs a patch set with the keys that "redflag dashboard" has.
func (b *browser) approves(m *mesh) {
	b.open("/patches")
	b.click("CVE-2026-1002")
	b.see("Updates that fix")
	b.click("Approve…")
	b.fill("Name", "2026.10")
	b.fill("Missing on these machines", "site=oslo,rome")
	b.fill("Health checks", "command:test -d /usr/share/shop"+kb.Enter)
	b.choose("Reboot after", "never")
	b.shoot("approve")
	b.click("Preview")
	b.see("2 of 2 machines would install")
	b.shoot("approve-preview")
	b.fill("Passphrase", "wrong"+kb.Enter)
	b.see("passphrase is wrong")
	require.NotContains(b.t, m.run("artifacts"), "2026.10")
	b.fill("Passphrase", keysPassphrase+kb.Enter)
	b.seeRow("2026.10", "none yet")
}

// installsPatches rolls the set out to two sites, with gates.
func (b *browser) installsPatches(m *mesh) {
	b.click("Install…")
	b.see("command:test -d /usr/share/shop")
	b.see("2 agents in 1 region")
	b.click("The package manager is not locked")
	b.click("Retry failures automatically")
	b.fill("Highest load", "99999")
	b.shoot("fleet-new-rollout")
	b.click("Create…")
	b.confirm("Start on 2 agents")
	b.see("2 of 2 agents finished")
	b.shoot("fleet-rollout")
	var made api.Rollout
	m.runJSON(&made, "rollout", "show", b.here())
	require.Equal(b.t, api.Gates{PackageLock: true, LoadPercent: 99999}, made.Plan.Gates)
	require.Equal(b.t, "label:site=oslo,rome", made.Selector.String())
	b.open("/patches?tab=sets")
	b.seeRow("2026.10", "partly failed")
	b.shoot("fleet-sets")
}
