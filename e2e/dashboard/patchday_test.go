//go:build linux

package dashboard

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestPatchDay does a whole patch day in the browser. The CLI only sets up the cluster, the keys and the machines.
func TestPatchDay(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Env = []string{"REDFLAG_PLAIN_KEYS=false", "REDFLAG_PASSPHRASE=" + keysPassphrase, "XDG_CACHE_HOME=" + m.Path("cache")}
	m.Found()
	canary, till, source := shopMachines(m)

	// The browser, the window and the nodes each have another zone. The window is on one day, at 11:00 in Tokyo.
	day := time.Now().UTC().AddDate(0, 0, 3)
	opens := day.Format("Mon 2006-01-02") + " 11:00 GMT+9"
	b := newBrowser(m, chromium, startDashboard(m))
	call(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"})
	b.open("/")
	b.fill("Credential", operatorKey(m)+kb.Enter)

	b.getsCheckedLine()
	b.scansAndAllows(source.Host)
	b.labelsCanary(canary)
	b.setsWindow(till, day.Format(time.DateOnly), opens)
	b.approvesAndRollsOut(opens)
	require.Equal(t, "2.0 install ok installed", canary.Dpkg("shop"))
	b.readsWait(m, till, opens)
	require.Equal(t, "1.0 install ok installed", till.Dpkg("shop"))
	b.readsHistory(canary)
	b.acceptsAndReports(m)
	b.restarts(canary)
	b.plansForManySites()
	b.haltsAndReleases(m, canary, source)
	b.readsStandInsAndAbsence(m)
	b.requireQuiet()
}

// shopMachines returns two machines that lack two security updates, and their source, which is not
// allowed yet. The machine till has one of the packages on hold.
func shopMachines(m *harness.Mesh) (canary, till *harness.PrivateRoot, s harness.PatchSource) {
	canary, till = harness.NewPrivateRootOf(m), harness.NewPrivateRootOf(m)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(m.T, err)
	s = harness.PatchSource{AptSource: harness.NewAptSource(m.T, ln)}
	release := func(version string) {
		for _, name := range []string{"shop", "scale"} {
			log := name + " (1.0) stable; urgency=low\n"
			if version != "1.0" {
				log = name + " (2.0) stable; urgency=high\n\n  * Fix CVE-2026-1001.\n\n" + log
			}
			deb, err := os.ReadFile(canary.Pack(harness.Deb{Name: name, Version: version, Files: map[string]string{"usr/share/doc/" + name + "/changelog.Debian": log}}))
			require.NoError(m.T, err)
			require.NoError(m.T, os.WriteFile(s.Pool(name, version), deb, 0o600))
		}
		s.Index()
	}
	release("1.0")
	for _, r := range []*harness.PrivateRoot{canary, till} {
		s.Use(r)
		r.Must("apt-get -q update && apt-get -qy install shop scale")
	}
	release("2.0")
	canary.Must("apt-get -q update")
	till.Must("apt-get -q update && apt-mark hold scale")
	return canary, till, s
}

func (b *browser) scansAndAllows(source string) {
	b.click("Patches")
	b.see("Missing updates") // the overview stays until this page has loaded, and has a "Scan…" too
	b.click("Scan…")
	b.confirm("Scan 2 machines")
	b.until("the dialog closes", `!document.querySelector('[role="dialog"]')`) // or it takes the next click
	b.click("Rollouts")
	b.see("There are no rollouts yet")
	b.click("Show scans and dry runs")
	b.seeRow("scan", "2 of 2")
	b.open("/patches")
	b.see("Nodes may not fetch from " + source)
	b.shoot("day-source")
	b.click("Allow sources")
	b.clickIn(source, "Allow…")
	b.confirm("Allow 1 host")
	b.seeRow(source, "yes")
	b.shoot("day-mirror")
}

func (b *browser) labelsCanary(canary *harness.PrivateRoot) {
	b.open("/agents/" + canary.Agent)
	b.click("Label…")
	b.fill("Labels", "ring=canary site=oslo")
	b.confirm("Label 1 machine")
	b.until("the machine has the label", `document.querySelector('[aria-label="Machine"]').innerText.includes("ring=canary")`)
}

func (b *browser) setsWindow(till *harness.PrivateRoot, date, opens string) {
	b.excuse("status of 400")
	b.open("/agents/" + till.Agent)
	b.click("Windows…")
	b.click("Add a window")
	b.refill("Days", "someday")
	b.confirm("Save")
	b.see("is not understood")
	b.refill("Days", "2020-01-04")
	b.eval(`window.fields = [...document.querySelectorAll('[role="dialog"] input')]`)
	b.confirm("Save")
	b.see("is in the past") // the node's warning
	b.refill("Time zone", "Africa/Lagos")
	b.refill("Days", date)
	b.refill("Hours", "3am-5am")
	b.confirm("Save")
	b.see("next opens on " + opens)
	require.Equal(b.t, "true", b.eval("fields.every(e => e.isConnected)"), "saving leaves the fields in place")
	b.shoot("day-windows")
	b.confirm("Close")
}

func (b *browser) approvesAndRollsOut(opens string) {
	b.open("/")
	b.see("See which updates are missing (done)")
	b.shoot("day-first-steps")
	b.click("Approve…")
	b.fill("Name", "2027.01")
	b.ticksPackages()
	b.click("Preview")
	b.see("Sign patch set")
	b.shoot("day-preview")
	b.fill("Passphrase", keysPassphrase+kb.Enter)
	b.click("Install…")
	b.see("2 machines in 1 region")
	b.see("first label:ring=canary, then the rest")
	b.see("Wave 2, 1 machine")
	b.see("not before " + opens)
	b.shoot("day-new-rollout")
	b.click("Create…")
	b.confirm("Start on 2 machines")
	b.see("1 of 2 machines finished")
}

// readsWait finds the time at which the window opens on each page that shows the command.
func (b *browser) readsWait(m *harness.Mesh, till *harness.PrivateRoot, opens string) {
	b.see("Wave 2 of 2")
	b.seeRow(till.Agent, "not before "+opens)
	b.seeRow(till.Agent, "window")
	b.shoot("day-rollout")
	require.NotContains(b.t, b.eval("document.body.innerText"), "running")
	b.click(till.Agent)
	b.see("The command is waiting")
	b.see(opens)
	b.shoot("day-command")
	b.open("/agents/" + till.Agent)
	b.until("the machine's page has the wait", `document.querySelector('[aria-label="Unfinished commands"]')?.innerText.includes("`+opens+`")`)
	b.shoot("day-agent-waits")
	b.open("/commands")
	b.seeRow(till.Agent, opens)
	require.Equal(b.t, "2", b.eval(`document.querySelectorAll("tbody tr").length`), "only the installs are listed")
	b.click("Show scans and dry runs")
	b.see("dry run of updates")
	require.NotRegexp(b.t, `proposal|leased|[0-9a-f]{64}`, b.eval("document.body.innerText"))
	b.shoot("day-commands")
	b.open("/rollouts?reads=true")
	b.seeRow("dry run of updates", "finished")

	b.click("Upcoming")
	b.see("No rollout has a change planned in this period")
	b.click("Next week")
	b.see("patches 2027.01 on 1 machine")
	b.see("11:00")
	b.shoot("day-upcoming")
	require.Contains(b.t, b.download(m, "CSV", "redflag-upcoming.csv"), till.Agent)
}

func (b *browser) readsHistory(canary *harness.PrivateRoot) {
	b.open("/agents/" + canary.Agent)
	b.seeRow("patches 2027.01", "shop 1.0 → 2.0")
	require.NotContains(b.t, b.eval("document.body.innerText"), "0.0.0-machine")
	b.shoot("day-agent-history")
}

func (b *browser) acceptsAndReports(m *harness.Mesh) {
	const reason = "the scale is certified with 1.0"
	b.open("/patches")
	b.clickIn("scale", "Accept…")
	b.fill("Reason", reason)
	b.shoot("day-accept")
	b.confirm("Accept")
	b.until("the dialog closes", `!document.querySelector('[role="dialog"]')`)
	b.click("Compliance")
	b.seeRow("scale", reason)
	b.shoot("day-compliance")
	require.Contains(b.t, b.download(m, "HTML", "redflag-report-*.html"), reason)
	b.clickIn("scale", "Withdraw…")
	b.confirm("Withdraw")
	b.see("No update that machines keep back is accepted")

	m.Run("patches", "exclude", "scale", "--to", "all", "--reason", reason)
	b.open("/patches/approve")
	b.seeRow("scale", "(excluded)")
	b.until("an excluded package is not ticked", `document.querySelector('input[aria-label="Approve scale"]:disabled:not(:checked)') !== null`)
	b.shoot("day-approve-excluded")
	b.open("/patches")
	b.click("Compliance")
	b.seeRow("scale", "no end")
	b.shoot("day-exclusions")
	b.clickIn("scale", "Withdraw…")
	b.see("redflag patches exclude --withdraw")
	b.confirm("Withdraw")
	b.until("the exclusion is gone", `!document.body.innerText.includes("no end")`)
}

// restarts finds the form for the one machine that should restart.
func (b *browser) restarts(canary *harness.PrivateRoot) {
	canary.Must("touch /run/reboot-required")
	b.open("/agents/" + canary.Agent)
	b.click("Scan…")
	b.confirm("Scan 1 machine")
	b.see("Should reboot")
	b.open("/patches")
	b.shoot("day-patches")
	b.click("Reboot…")
	b.see("Reboot " + canary.Agent + "?")
	b.open("/rollouts/new?kind=reboot&select=agent:" + canary.Agent)
	b.see("redflag agents reboot --to agent:" + canary.Agent + " ")
	b.fill("Maintenance windows", "Saturday after 2nd Tuesday 2am-5am local"+kb.Enter+"2040-01-09 22:00-04:00 Europe/Berlin"+kb.Enter)
	b.see("--window 'second tue +4 02:00-05:00 local' --window '2040-01-09 22:00-04:00 Europe/Berlin'")
}
