//go:build linux

package dashboard

import (
	"encoding/csv"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// answersEvents finds the failed rollout and the silent machine on the first page.
func (b *browser) answersEvents(m *harness.Mesh, bad *harness.PrivateRoot) {
	b.open("/")
	b.see("the rollout of patches 2026.10 failed on 1 of 2 machines")
	b.see("till-paris-1 is silent")
	b.see("silent: 1")
	b.shoot("fleet-overview")
	press := func(button string) {
		b.run(button, chromedp.Click(`//li[contains(., "rollout of patches 2026.10")]//button[normalize-space(.)="`+button+`"]`, chromedp.NodeVisible))
	}
	press("Acknowledge")
	b.see("acknowledged by founder")
	require.Regexp(b.t, `acknowledged.*patches 2026.10`, m.Run("events"))
	press("Resolve")
	b.until("the event has left the list", `!document.querySelector('[aria-label="Needs attention"]').innerText.includes("rollout of patches 2026.10")`)
}

// asksAboutPackages finds the machine that still lacks a fix, and the one that has it.
func (b *browser) asksAboutPackages(m *harness.Mesh, good, bad *harness.PrivateRoot) {
	b.open("/patches")
	b.seeRow("shop", "security, high")
	b.see("scan failed on 1")
	b.shoot("fleet-patches")
	b.fill("Package or CVE", "cve-2026-1001")
	b.seeRow(bad.Agent, "shop")
	require.NotContains(b.t, b.eval("document.body.innerText"), good.Agent)
	b.shoot("fleet-cve")

	b.click("Installed")
	b.see("Packages of")
	b.fill("Package", "sho*")
	b.see("Installed on 2 of")
	b.seeRow("2.0", good.Agent)
	b.shoot("fleet-installed")
	b.click(bad.Agent)
	b.seeRow(bad.Agent, "shop 1.0")
	b.open("/patches?tab=installed&package=shop&version=2.0") // a version must not be parsed as a number
	b.see("Installed on 1 of")

	b.open("/patches?tab=compliance")
	b.fill("Group by label", "site")
	b.seeRow("rome", "0 % of 1")
	b.shoot("fleet-compliance")
	require.Contains(b.t, b.download(m, "HTML", "redflag-report-*.html"), bad.Agent)
}

// exportsAudit saves the records that a filter selects.
func (b *browser) exportsAudit(m *harness.Mesh) {
	b.open("/audit")
	b.fill("What", "role=server")
	b.until("one record for each machine", `document.querySelectorAll("tbody tr").length === 3`)
	b.run("show a request", chromedp.Click(`(//td//summary)[1]`))
	b.see("PATCH /v1/agents/root")
	b.shoot("fleet-audit")
	rows, err := csv.NewReader(strings.NewReader(b.download(m, "CSV", "redflag-audit.csv"))).ReadAll()
	require.NoError(b.t, err)
	want, err := csv.NewReader(strings.NewReader(m.Run("audit", "--action", "role=server", "--csv"))).ReadAll()
	require.NoError(b.t, err)
	require.Equal(b.t, want, rows)
}
