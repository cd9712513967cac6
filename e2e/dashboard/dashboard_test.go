package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestDashboard is an operator's day at the pages: everything real, three
// nodes, agents in three regions, and a browser.
func TestDashboard(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	m := harness.NewMesh(t)
	procs := m.Cluster()
	b := newBrowser(m, chromium, procs["n1"].Runtime.API)
	call(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "UTC"}) // the zone of typed windows
	b.excuse("status of 404", "status of 401")                                                     // parts of the API that are not there yet; a wrong token

	b.signIn(m)
	b.shoot("first-run")
	b.addsMachines()

	token := m.Run("token", "create", "--seats", "6", "--label", "role=kiosk", "--label", "site=station")
	for i, region := range []string{"eu", "us", "ap", "eu", "us", "ap"} {
		id := fmt.Sprintf("kiosk-%d", i+1)
		procs[id] = m.Start(id, "agent", "--id", id, "--region", region, "--data-dir", m.Path(id),
			"--node", procs["n1"].Runtime.Mesh, "--swarm-listen", "127.0.0.1:0", "--token", token)
	}
	m.Publish("1.0.0", harness.Random(1, 3<<20))
	m.Publish("1.1.0", harness.Random(2, 3<<20))
	b.open("/agents")
	b.see("6 machines match, 6 online")
	b.click("Roll out to these…")
	b.fill("Waves", "1000")
	b.fill("Spare disk space", "1500")
	b.see("--to all --wave 1000 ")
	b.see("--gate disk=1500GB")
	b.fill("Open the next wave at", "75")
	b.see("--success-threshold 75 --gate")

	b.installs(m)
	b.pausesAndResumes(m, procs["kiosk-1"])
	b.failsAndRetries(m)
	b.failsForAll()
	b.rollsBack(m)
	b.stopsWhatHasFinished(m)
	b.addsUpFreezes(m)
	b.keepsWindowsOfOthers(m)
	b.debugsOne(m)
	b.paints(m)
	b.outlivesItsSession(m)
	b.watchesHealth(m)
	b.keyboard()
	b.everyPage()
	b.readsDelegatedKey(m)
	b.readsUsages(m)
	b.viewer(m)
	b.requireQuiet()

	b.excuse("ERR_CONNECTION_REFUSED")
	b.open("/agents")
	procs["n3"].Kill()
	b.see("No answer from n3")
	b.shoot("incomplete")
	b.click("Health")
	b.seeRow("n3", "does not answer")
	b.until("a node stands in", `/^ap\s+n[12] stands in/m.test(document.querySelector('section[aria-label="Regions"]').innerText)`)
	b.shoot("health-stand-in")
	procs["n1"].Kill()
	b.see("This page is out of date")
	b.shoot("stale")
}

// signIn shows that a wrong token is refused and the right one, from the whole
// credential file, is taken.
func (b *browser) signIn(m *harness.Mesh) {
	b.open("/")
	b.see("Credential")
	b.fill("Credential", "nonsense"+kb.Enter)
	b.see("The API token is not valid here.")
	b.shoot("login")
	b.open("/")
	b.fill("Credential", operatorKey(m)+kb.Enter)
	b.see("First steps")
}

// installs creates a rollout with the mouse and watches it end.
func (b *browser) installs(m *harness.Mesh) {
	b.open("/rollouts/new")
	b.choose("Artifact", "app")
	b.choose("Version", "1.0.0")
	b.settled()
	b.until("a rollout needs agents", `[...document.querySelectorAll("button")].find(e => e.innerText === "Create…").disabled`)
	b.fill("Regions", "eu")
	b.click("eu")
	b.see("2 machines in 1 region")
	b.fill("Regions", "us")
	b.click("us")
	b.see("4 machines in 2 regions")
	b.run("leave the field", chromedp.KeyEvent(kb.Escape))
	b.fill("Order of regions", "us"+kb.ArrowDown+kb.Enter)
	b.see("the rest")
	b.excuse("status of 400")
	b.fill("Maintenance windows", "mon-fri 26:00-04:00"+kb.Enter)
	b.see(`"mon-fri 26:00-04:00 UTC" is not understood`)
	b.fill("Maintenance windows", kb.Backspace+"mon-wed-fri 22:00-04:00"+kb.Enter)
	b.see(`"mon-wed-fri 22:00-04:00 UTC" is not understood`)
	b.fill("Maintenance windows", kb.Backspace+"weekdays, Saturday-Sunday 00:00-24:00"+kb.Enter)
	b.see("within daily 00:00-24:00 UTC: open now")
	b.see("redflag rollout create app --version 1.0.0 --to region:eu,us --region-order us --window 'daily 00:00-24:00 UTC' --watch")
	b.shoot("new-rollout")
	b.click("Create…")
	b.see("Start on 4 machines")
	b.shoot("confirm")
	b.confirm("Start on 4 machines")
	b.see("4 of 4 machines finished")
	b.see("done")
	require.Equal(b.t, string(harness.Random(1, 3<<20)), m.Installed("kiosk-1"))
	b.see("us, then the rest")
	b.shoot("rollout")
	var made struct {
		Plan api.Plan `json:"plan"`
	}
	m.RunJSON(&made, "rollout", "show", b.here())
	window, err := api.ParseWindow("daily 00:00-24:00 UTC")
	require.NoError(b.t, err)
	require.Equal(b.t, []api.Window{window}, made.Plan.Windows)
	require.Equal(b.t, []string{"us"}, made.Plan.RegionOrder)
}

// failsForAll rolls back what has nothing before it, and reads why.
func (b *browser) failsForAll() {
	b.open("/rollouts?artifact=app")
	b.click("app 1.1.0")
	b.click("Roll back…")
	b.confirm("Roll back 6 machines")
	b.see("app rollback")
	b.see("6 of 6 machines finished")
}

// rollsBack takes one machine back to the version before.
func (b *browser) rollsBack(m *harness.Mesh) {
	m.Publish("1.2.0", harness.Random(3, 1<<20))
	m.RollOut("--version", "1.2.0", "--to", "all")
	require.Equal(b.t, string(harness.Random(3, 1<<20)), m.Installed("kiosk-1"))
	b.open("/agents/kiosk-1")
	b.see("1.2.0")
	b.shoot("agent")
	b.click("Roll back…")
	b.see("This affects one machine")
	b.confirm("Roll back 1 machine")
	b.see("1 of 1 machine finished")
	require.Equal(b.t, string(harness.Random(1, 3<<20)), m.Installed("kiosk-1"))
}

// makesToken makes an enrolment token in the browser, and a machine enrols with it.
func (b *browser) makesToken(m *harness.Mesh, via *harness.Proc) {
	b.open("/trust?tab=tokens")
	b.click("New token")
	b.see("Valid for")
	b.shoot("new-token")
	b.click("Create token")
	b.see("The token is shown only once")
	token := b.eval(`document.querySelector('[role="dialog"] pre').innerText`)
	b.see("Paste this on each machine")
	require.Equal(b.t, 2, strings.Count(b.eval("document.body.innerText"), token), "the command has the token")
	b.shoot("new-token-lines")
	m.Start("fresh", "agent", "--id", "fresh", "--region", "eu", "--data-dir", m.Path("fresh"),
		"--node", via.Runtime.Mesh, "--swarm-listen", "127.0.0.1:0", "--token", token)
	b.click("Done")
	b.seeRow("1 of 10", "in 3 d")
}

// keyboard goes about without a mouse.
func (b *browser) keyboard() {
	press := func(keys string) { b.run("press "+keys, chromedp.KeyEvent(keys)) }
	b.open("/")
	b.see("Needs attention")
	press("g")
	press("a")
	b.until("g a goes to the agents", `location.pathname === "/agents"`)
	b.see("6 machines match")
	b.key("/", "Slash") // as a key and no more: the page moves the cursor before a character comes
	press("region:us")
	b.until("the filter is in the URL", `location.search.includes("region")`)
	b.see("2 machines match")
	press(kb.Escape)
	press("?")
	b.see("Keyboard shortcuts")
	b.shoot("shortcuts")
	press(kb.Escape)
	b.until("the list is closed", `!document.querySelector('[role="dialog"]')`)
	press("g")
	press("r")
	b.until("g r goes to the rollouts", `location.pathname === "/rollouts"`)
	b.click("Patches")
	b.until("the focus is on the new page", `location.pathname === "/patches" && document.activeElement.id === "main"`)
}

// everyPage looks at what was not looked at on the way.
func (b *browser) everyPage() {
	for _, p := range []struct{ name, path, says string }{
		{"overview", "/", "Needs attention"},
		{"agents", "/agents", "kiosk-6"},
		{"agents-none", "/agents?select=region:mars", "No machine matches"},
		{"rollouts", "/rollouts", "app 1.1.0"},
		{"upcoming", "/upcoming", "Timeline"},
		{"history", "/commands", "kiosk-6"},
		{"history-failed", "/commands?state=failed", "no previous"},
		{"history-class", "/commands?class=health&since=24h", "guarded 1.0.0"},
		{"agent-ready", "/agents/kiosk-2", "Latest log lines"},
		{"swarm", "/swarm", "Transfers between regions"},
		{"patches", "/patches", "Missing updates"},
		{"approve-at-node", "/patches/approve", "nodes have no signing keys"},
		{"metrics", "/trends", "By artifact"},
		{"logs", "/logs", "Logs"},
		{"health", "/health", "caught up"},
		{"tasks", "/tasks", "Remove a machine"},
		{"fix-at-node", "/patches/fix", "nodes have no signing keys"},
		{"settings-search", "/settings?q=quota", "Cache on a node"},
		{"settings", "/settings", "Poll interval"},
		{"settings-history", "/settings?tab=history", "debug"},
		{"settings-layer", "/settings?layer=region:eu", "the nodes and machines of eu"},
		{"trust", "/trust", "Required signatures"},
		{"policies", "/patches?tab=policies", "No policy has reported"},
		{"tokens", "/trust?tab=tokens", "Enrolment tokens"},
		{"operators", "/trust?tab=operators", "founder"},
		{"certificates", "/trust?tab=ca", "Certificates"},
		{"audit", "/audit", "Audit"},
		{"lost", "/nonsense", "Page not found"},
		{"agent-lost", "/agents/nobody", "There is no agent"},
	} {
		b.visit(p.name, p.path, p.says)
	}
}

// visit opens a page, waits for a text, and checks how the page loads and looks.
func (b *browser) visit(name, path, says string) {
	b.t.Helper()
	b.open(path)
	b.see(says)
	b.steady(name)
	b.shoot(name)
}
