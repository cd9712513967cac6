package dashboard

import (
	"fmt"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/net/meter"
)

// readsUsages follows an event to a site that has nearly used its allowance, and finds that site in the list.
func (b *browser) readsUsages(m *harness.Mesh) {
	const name = "station"
	m.Run("agents", "label", "kiosk-6", "site=ferry")
	m.Run("settings", "set", "site.billing_day="+time.Now().UTC().AddDate(0, 0, -10).Format("2")) // no period ends meanwhile
	var site api.SiteDetail
	m.RunJSON(&site, "sites", "show", name)
	require.Positive(b.t, site.Bill.Traffic.Payloads.Down)
	limit := site.Bill.Total * 100 / 81
	m.Run("settings", "set", fmt.Sprintf("site.monthly_limit=%dB", limit), "--label", "site="+name)

	b.visit("sites", "/sites", "6 of 6 machines online")
	b.seeRow(name, "of "+meter.Format(limit))
	b.click("Used")
	b.run("reload", chromedp.Reload())
	b.seeSites(name, "ferry")
	b.click("Needs attention")
	b.seeSites(name)
	b.open("/sites?q=FER")
	b.seeSites("ferry")

	b.open("/sites/10.1.2.0%2F24") // the name of a network reaches the node in one piece
	b.see(`There is no site "10.1.2.0/24"`)

	b.open("/")
	b.click("Show site")
	b.run("reload", chromedp.Reload())
	b.see("Little or nothing is left of the data cap")
	m.Eventually("the page and the CLI agree", func() bool {
		m.RunJSON(&site, "sites", "show", name)
		return strings.Contains(b.eval("document.body.innerText"), "Payloads\t"+meter.Format(site.Bill.Traffic.Payloads.Down))
	})
	b.until("the chart has a column", `document.querySelector('svg rect[style*="payloads"]') !== null`)
	b.see("Not counted: what apt")
	b.shoot("site")
	m.Run("settings", "unset", "site.monthly_limit", "--label", "site="+name)
}

// seeSites waits until the list has these sites, in this order.
func (b *browser) seeSites(names ...string) {
	b.t.Helper()
	want := strings.Join(names, ",")
	b.until("the list has "+want, fmt.Sprintf(`[...document.querySelectorAll("tbody a")].map(a => a.innerText).join() === %q`, want))
}
