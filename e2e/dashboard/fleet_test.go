//go:build linux

package dashboard

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

const keysPassphrase = "a passphrase for the test"

// TestDashboardWithFailures is a bad morning at "redflag dashboard": a machine is off, the
// package manager of another one is broken, and an update fails on a third.
func TestDashboardWithFailures(t *testing.T) {
	tier.Release(t, "keeps a further browser busy")
	t.Parallel()
	chromium := needDashboard(t)
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Env = []string{"REDFLAG_PLAIN_KEYS=false", "REDFLAG_PASSPHRASE=" + keysPassphrase, "XDG_CACHE_HOME=" + m.Path("cache")}
	n1 := m.Found()
	m.Agent("till-berlin-1", "eu", n1, "--label", "site=berlin")
	m.Agent("till-berlin-hauptbahnhof-platform-12", "eu", n1, "--label", "site=berlin")
	off := m.Agent("till-paris-1", "eu", n1, "--label", "site=paris")
	good, bad, broken := outdatedMachines(m)
	off.Kill()

	b := newBrowser(m, chromium, startDashboard(m))
	b.excuse("status of 400", "status of 401") // a wrong passphrase, a wrong token
	b.signIn(m)
	b.actsOnSeveral(m, good, bad, broken)
	b.approves(m)
	b.installsPatches(m)
	require.Equal(t, "2.0 install ok installed", good.Dpkg("shop"))
	require.Equal(t, "1.0 install ok installed", good.Dpkg("linux-image-test"))
	require.Equal(t, "1.0 install ok installed", bad.Dpkg("shop"))
	b.open("/agents")
	b.resize(1600) // a smaller screen lacks the column
	b.seeRow(good.Agent, "patches 2026.10")
	require.Equal(t, 1, strings.Count(b.eval("document.body.innerText"), "2026.10"), "a failed set is not installed")
	b.answersEvents(m, bad)
	b.asksAboutPackages(m, good, bad)
	b.exportsAudit(m)
	b.allowsOrigin(m, good)
	b.visit("fleet-mirror", "/mirror", "Saved on the WAN")
	b.visit("fleet-swarm", "/swarm", "Transfers between regions")
	b.visit("fleet-command", b.first("/commands?state=any+failure&agent="+bad.Agent), "Why it failed")
	b.visit("fleet-machines", "/patches?by=machine", "is not known on line 1")
	b.visit("fleet-silent", "/agents/till-paris-1", "Latest log lines")
	b.requireQuiet()
}

// outdatedMachines returns three machines that lack updates. Updating the package shop fails on the machine bad, and
// apt does not work on the machine broken.
func outdatedMachines(m *harness.Mesh) (good, bad, broken *harness.PrivateRoot) {
	good, bad, broken = harness.NewPrivateRootOf(m), harness.NewPrivateRootOf(m), harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(m.T, good)
	shop, kernel := harness.Deb{Name: "shop"}, harness.Deb{Name: "linux-image-test"}
	s.Release("1.0", shop, kernel)
	for _, r := range []*harness.PrivateRoot{good, bad} {
		s.Use(r)
		r.Must("apt-get -q update && apt-get -qy install shop linux-image-test")
	}
	shop.Postinst = "if test -e /root/bad; then echo the database cannot be migrated; exit 1; fi"
	shop.Files = map[string]string{
		"usr/share/doc/shop/changelog.Debian": "shop (2.0) stable; urgency=high\n\n  * Fix CVE-2026-1001 and CVE-2026-1002.\n\nshop (1.0) stable; urgency=low\n",
	}
	s.Release("2.0", shop, kernel)
	good.Must("apt-get -q update")
	bad.Must("apt-get -q update && touch /root/bad")
	s.Use(broken)
	broken.Write("/etc/apt/sources.list", "dep http://127.0.0.1/ stable main\n", 0o644)
	m.Run("agents", "label", good.Agent, "site=oslo")
	m.Run("agents", "label", bad.Agent, "site=rome")
	return good, bad, broken
}

// startDashboard starts "redflag dashboard" and returns its address.
func startDashboard(m *harness.Mesh) (base string) {
	m.Start("dashboard", "dashboard", "--listen", "127.0.0.1:0", "--credential", m.Path("n1", "operator.json"), "--keys", m.Path("keys"))
	m.Eventually("the dashboard listens", func() bool {
		base = regexp.MustCompile(`http://[\d.:]+`).FindString(m.Log("dashboard"))
		return base != ""
	})
	return base
}

// actsOnSeveral finds machines by a part of their names, then scans, labels and sorts them.
func (b *browser) actsOnSeveral(m *harness.Mesh, good, bad, broken *harness.PrivateRoot) {
	b.open("/agents")
	b.fill("Filter machines", "OOT")
	b.see("3 of 6 machines shown")
	b.run("select all", chromedp.Click(field("Select all on this page")))
	b.click("Scan…")
	b.confirm("Scan 3 machines")
	b.seeRow(good.Agent, "2 security")
	b.seeRow(bad.Agent, "2 security")
	b.click("Label…")
	b.fill("Labels", "role=server")
	b.confirm("Label 3 machines")
	m.Eventually("they have the label", func() bool { return strings.Count(m.Run("agents"), "role=server") == 3 })
	b.until("the dialog closes", `!document.querySelector('[role="dialog"]')`)
	b.click("Clear")
	b.click("State")
	b.until("the silent machine is first", `document.querySelector("tbody tr").innerText.includes("till-paris-1")`)
	b.shoot("fleet-agents")
	b.click("Reboot…")
	b.see("Reboot 3 machines")

	b.open("/agents/" + broken.Agent)
	b.see("is not known on line 1")
	b.see("scan failed")
	b.until("no date follows a scan that has never worked", `/Last good scan\s+never$/m.test(document.body.innerText)`)
	b.shoot("fleet-agent")
}

// approves signs a patch set with the keys that "redflag dashboard" has.
func (b *browser) approves(m *harness.Mesh) {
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
	b.see("Estimated download")
	b.shoot("approve-preview")
	b.fill("Passphrase", "wrong"+kb.Enter)
	b.see("passphrase is wrong")
	require.NotContains(b.t, m.Run("artifacts"), "2026.10")
	b.fill("Passphrase", keysPassphrase+kb.Enter)
	b.seeRow("2026.10", "none yet")
}

// installsPatches rolls the set out to two sites, with gates, and to both machines although it fails on one.
func (b *browser) installsPatches(m *harness.Mesh) {
	b.click("Install…")
	b.see("command:test -d /usr/share/shop")
	b.see("2 machines in 1 region")
	b.click("All machines in one wave")
	b.fill("Halt if more fail than", "100")
	b.click("The package manager is not locked")
	b.click("Retry failures automatically")
	b.fill("Highest load", "99999")
	b.shoot("fleet-new-rollout")
	b.click("Create…")
	b.confirm("Start on 2 machines")
	b.see("2 of 2 machines finished")
	b.shoot("fleet-rollout")
	var made api.Rollout
	m.RunJSON(&made, "rollout", "show", b.here())
	require.Equal(b.t, api.Gates{PackageLock: true, LoadPercent: 99999}, made.Plan.Gates)
	require.Equal(b.t, "label:site=oslo,rome", made.Selector.String())
	b.open("/patches?tab=sets")
	b.seeRow("2026.10", "partly failed")
	b.shoot("fleet-sets")
}

// allowsOrigin lets nodes fetch from a package source that was added to a machine after its last scan.
func (b *browser) allowsOrigin(m *harness.Mesh, r *harness.PrivateRoot) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b.t, err)
	s := harness.NewAptSource(b.t, ln)
	s.Publish("1.0", map[string]int{"tool": 1})
	harness.PatchSource{AptSource: s}.Use(r)
	r.Must("apt-get -q update")
	r.Scan()
	b.open("/mirror")
	b.clickIn(s.Host, "Allow…")
	b.confirm("Allow 1 host")
	m.Eventually("the host is allowed", func() bool { return strings.Contains(m.Run("settings"), s.Host) })
}
