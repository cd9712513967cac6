//go:build linux

package scale

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/e2e/browsertest"
	"redflag/e2e/harness"
)

// drawnAt is a script for each new page. It notes when a frame has been drawn in which the Overview has all its answers.
const drawnAt = `window.drawn = new Promise(done => {
	const number = selector => document.querySelectorAll(selector).length;
	new MutationObserver((_, observer) => {
		const complete = number(".rf-answer") === 4 && number(".rf-sites li") > 0 && number("svg[role=img] rect") > 0 && number("[aria-busy=true]") === 0;
		if (!complete || !document.querySelector(".rf-answer").checkVisibility()) return;
		observer.disconnect();
		requestAnimationFrame(() => setTimeout(() => done(performance.now())));
	}).observe(document, {subtree: true, childList: true, attributes: true});
})`

// fleetInARollout returns 10,000 scanned machines, and the path of the browser. A policy's rollout is with its canaries.
func fleetInARollout(t *testing.T) (m *harness.Mesh, f *fleet, chromium string) {
	t.Helper()
	if os.Getenv("REDFLAG_FLEET") != overview {
		t.Skip("make bench measures it")
	}
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err, "on Debian: apt-get install chromium")
	m, f = scannedFleet(t, operatorRun{fleetRun: fleetRun{agents: 10_000, interval: 20 * time.Second}, monthly: 90})
	require.NoError(t, os.WriteFile(m.Path("daily.yaml"), []byte(patchPolicy), 0o600))
	m.Run("patches", "run", "--file", m.Path("daily.yaml"), "--keys", m.DelegatePatchSets("timer", "*-daily"))
	return m, f, chromium
}

// TestOverviewOfALargeFleet times the dashboard's first page.
func TestOverviewOfALargeFleet(t *testing.T) {
	const (
		loads = 5
		// rest outlasts the time for which a node uses an answer again.
		rest = 6 * time.Second
	)
	m, f, chromium := fleetInARollout(t)
	m.Run("settings", "unset", "poll.idle", "poll.pending", "poll.installing")
	f.until(time.Now().Add(4 * time.Minute)) // the canaries install, and all machines learn the usual interval

	tab := signedInTab(m, chromium)
	load := func(how chromedp.Action[chromedp.Void]) float64 {
		f.until(time.Now().Add(rest))
		require.NoError(t, chromedp.Do(tab, how))
		return awaitOverview(tab, m)
	}
	require.NoError(t, chromedp.Do(tab, chromedp.Navigate("about:blank")))
	fromBlank := load(chromedp.Navigate(m.First.Runtime.API))
	var seconds []float64
	for range loads {
		seconds = append(seconds, load(chromedp.Reload()))
	}
	slices.Sort(seconds)
	harness.LeaveRow(t, "the Overview is drawn, median", seconds[loads/2], "s", "≤ 1")
	harness.LeaveRow(t, "the Overview is drawn, slowest", seconds[loads-1], "s", "")
	harness.LeaveRow(t, "the same in an empty tab, once", fromBlank, "s", "")
}

// TestOpenOverview measures what the node pays while the dashboard's first page is open.
func TestOpenOverview(t *testing.T) {
	// stretch is the longest pause of the page between two requests for the same thing, and a little more.
	const stretch = 185 * time.Second
	m, f, chromium := fleetInARollout(t)
	f.until(time.Now().Add(30 * time.Second)) // the canaries install
	m.Run("settings", "set", "poll.idle=1h", "poll.pending=1h", "poll.installing=1h")
	f.until(time.Now().Add(90 * time.Second)) // all machines learn that

	closed := f.until(time.Now().Add(stretch / 2))
	tab := signedInTab(m, chromium)
	f.until(time.Now())
	open := f.until(time.Now().Add(stretch))
	age, err := chromedp.Run(tab, chromedp.Evaluate[string](`document.querySelector("[data-freshness]").innerText`))
	require.NoError(t, err)
	require.Regexp(t, `updated (now|\d+ s ago)`, age, "the page has asked for everything again")
	harness.LeaveRow(t, "node without a tab, of a core", 100*closed.NodeCores, "%", "")
	harness.LeaveRow(t, "an open tab adds, of a core", 100*(open.NodeCores-closed.NodeCores), "%", "< 2")
}

func signedInTab(m *harness.Mesh, chromium string) context.Context {
	var credential struct{ Key string }
	require.NoError(m.T, harness.ReadJSON(m.Path("n1", "operator.json"), &credential))
	tab := browsertest.NewTab(m.T, chromium)
	require.NoError(m.T, chromedp.Do(tab, chromedp.Navigate("about:blank")))
	_, err := chromedp.Call(tab, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: drawnAt})
	require.NoError(m.T, err)
	require.NoError(m.T, chromedp.Do(tab, chromedp.Navigate(m.First.Runtime.API), chromedp.SendKeys(`//input[@type="password"]`, credential.Key+kb.Enter, chromedp.NodeVisible)))
	awaitOverview(tab, m)
	return tab
}

// awaitOverview returns the seconds from the start of the navigation to the complete page.
func awaitOverview(tab context.Context, m *harness.Mesh) float64 {
	t := m.T
	t.Helper()
	ctx, cancel := context.WithTimeout(tab, time.Minute)
	defer cancel()
	ms, err := chromedp.Run(ctx, chromedp.Evaluate[float64]("drawn", chromedp.EvalAwaitPromise))
	require.NoError(t, err)
	requests, err := chromedp.Run(ctx, chromedp.Evaluate[string](`performance.getEntriesByType("resource").filter(r => r.name.includes("/v1/"))
		.map(r => new URL(r.name).pathname + " " + Math.round(r.startTime) + "-" + Math.round(r.responseEnd)).join(", ")`))
	require.NoError(t, err)
	t.Logf("%.0f ms: %s", ms, requests)
	return ms / 1000
}
