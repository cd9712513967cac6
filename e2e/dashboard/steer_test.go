package dashboard

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// here is the last part of the page's path: the id of what it shows.
func (b *browser) here() string { return b.eval(`location.pathname.split("/").pop()`) }

// seePrimary waits until the page has one primary button, with this name.
func (b *browser) seePrimary(name string) {
	b.t.Helper()
	const names = `[...document.querySelectorAll('main .mantine-Button-root[data-variant="filled"]')].map(e => e.innerText.trim()).join()`
	b.until("the primary button is "+name, names+` === "`+name+`"`)
}

// pausesAndResumes rolls out in waves, of which the first one waits for a
// machine that is off, and steers that in the browser.
func (b *browser) pausesAndResumes(m *harness.Mesh, first *harness.Proc) {
	first.Kill()
	m.Run("agents", "label", "kiosk-1", "ring=canary")
	m.Run("settings", "set", "rollout.offline_after=1h") // so the wave waits, however slow the browser is
	b.open("/rollouts/new")
	b.choose("Artifact", "app")
	b.choose("Version", "1.1.0")
	b.click("Every machine")
	b.see("first label:ring=canary, then the rest (the default)")
	b.fill("Waves", "label:ring=canary, 50%")
	b.see("6 machines in 3 regions")
	b.see("Wave 3, 3 machines") // the forecast and the price arrive later, and move the button
	b.see("6 machines in 1 site")
	b.settled()
	b.click("Create…")
	b.confirm("Start on 6 machines")
	b.see("Wave 1 of 3")
	b.click("Pause…")
	b.confirm("Pause")
	b.see("The rollout is paused")
	b.seePrimary("Resume…")
	paused := harness.Rollout{ID: b.here()}

	first.Start()
	back := time.Now()
	m.Eventually("the machine is heard again", func() bool {
		var a struct{ Presence harness.LastPoll }
		m.RunJSON(&a, "agents", "show", "kiosk-1")
		return a.Presence.At.After(back)
	})
	require.Equal(b.t, "pending", m.CommandOf(paused, "kiosk-1").State, "a paused rollout hands out nothing")
	b.shoot("rollout-paused")
	b.click("Resume…")
	b.confirm("Resume")
	b.see("Wave 3 of 3")
	b.see("6 of 6 machines finished")
	b.until("every wave has finished", `[...document.querySelectorAll('section[aria-label="Waves"] tbody tr')].filter(r => r.innerText.includes("finished")).length === 3`)
	require.Equal(b.t, string(harness.Random(2, 3<<20)), m.Installed("kiosk-6"))
	b.shoot("rollout-waves")
	m.Run("settings", "unset", "rollout.offline_after")
}

// failsAndRetries installs what a machine lacks something for, reads what the
// check said there, mends that, and tries again.
func (b *browser) failsAndRetries(m *harness.Mesh) {
	licence := m.Path("licence")
	require.NoError(b.t, os.WriteFile(m.Path("guarded.bin"), harness.Random(4, 64<<10), 0o600))
	m.Run("publish", m.Path("guarded.bin"), "--name", "guarded", "--version", "1.0.0", "--check", "command:cat "+licence, "--check-within", "4s")
	b.open("/agents/kiosk-2")
	b.click("Roll out…")
	b.choose("Artifact", "guarded")
	b.choose("Version", "1.0.0")
	b.click("Create…")
	b.confirm("Start on 1 machine")
	b.see("Why machines failed")
	b.shoot("rollout-failed")
	b.run("open the example", chromedp.Click(`//section[@aria-label="Why machines failed"]//tbody//a[starts-with(@href, "/commands/")]`, chromedp.NodeVisible))
	b.see("No such file or directory")
	b.see("Execution log")
	b.shoot("command-failed")
	failed := b.here()

	m.Run("rollout", "create", "guarded@1.0.0", "--to", "agent:kiosk-3,kiosk-4", "--wave", "1", "--no-retry", "--rollout-id", "halts")
	b.open("/rollouts/halts")
	b.see("First look at the failure, then roll back")
	b.seePrimary("See why")
	b.see("Resume…")
	b.see("Retry failed…") // although a wave is left
	b.click("Abort…")
	b.confirm("Abort for 1 machine")
	b.until("the rollout has ended", `!document.body.innerText.includes("Resume…")`)
	b.see("Roll back…")

	b.open("/commands/" + failed)
	require.NoError(b.t, os.WriteFile(licence, []byte("granted"), 0o600))
	b.click("Retry…")
	b.excuse("status of 409")
	b.confirm("Retry on 1 machine")
	b.see("another rollout of this version has halted")
	b.click("Also if the version is stopped")
	b.see("--anyway")
	b.confirm("Retry on 1 machine")
	b.see("1 of 1 machine finished")
	b.see("done")
	require.Equal(b.t, "succeeded", m.CommandOf(harness.Rollout{ID: b.here()}, "kiosk-2").State)
}

// debugsOne turns debug on for one machine and for an hour, and sees that
// machine's level change and no other's.
func (b *browser) debugsOne(m *harness.Mesh) {
	b.open("/agents/kiosk-2")
	b.click("Set for this machine")
	b.see("Values for machine kiosk-2")
	b.run("toggle", chromedp.Click(`//input[@aria-label="debug"]/..`))
	b.see("1 change not saved")
	b.choose("How long", "For 1 hour")
	b.shoot("settings-changed")
	b.click("Save…")
	b.confirm("Save 1 change")
	b.until("nothing is pending", `!document.body.innerText.includes("not saved")`)
	m.Eventually("the agent's level changes", func() bool { return strings.Contains(m.Log("kiosk-2"), `"debug":true`) })
	b.open("/agents/kiosk-2")
	b.until("the layer is named", `[...document.querySelectorAll('section[aria-label="Settings of this machine"] tr')].some(r => r.innerText.includes("debug") && r.innerText.includes("agent:kiosk-2"))`)
	b.open("/logs?agent=kiosk-2&grep=poll+answered")
	b.until("its debug lines come", `[...document.querySelectorAll('.rf-log tbody tr')].some(r => r.innerText.includes("debug"))`)
	b.shoot("logs-debug")
	b.open("/logs?agent=kiosk-4&grep=poll+answered")
	b.see("No log lines match")
	require.NotContains(b.t, m.Log("kiosk-4"), `"debug":true`)
	m.Run("settings", "unset", "debug", "--agent", "kiosk-2")
}

// paints draws a week of caps with the mouse, and sees the agent keep to it.
func (b *browser) paints(m *harness.Mesh) {
	const size = 1 << 20
	b.open("/settings?layer=agent:kiosk-3&q=schedule")
	b.click("Draw agent.schedule…")
	b.see("Drag over the hours")
	b.drag(`[data-hour="0"]`, `[data-hour="167"]`)
	b.refill("Download", "1mbit")
	b.drag(`[data-hour="8"]`, `[data-hour="113"]`) // Monday 8:00 to Friday 17:00
	b.until("the hours are parts of a schedule", `/^mon-fri 00:00-08:00 \S+ down=2mbit up=1mbit;\nmon-fri 08:00-18:00 \S+ down=1mbit up=1mbit;\n/.test(document.querySelector('[role="dialog"] pre')?.innerText)`)
	b.shoot("schedule")
	b.click("Use this schedule")
	b.click("Save…")
	b.confirm("Save 1 change")
	m.Eventually("the agent's cap changes", func() bool {
		return strings.Contains(m.Log("kiosk-3"), `"download_limit":"2mbit"`) || strings.Contains(m.Log("kiosk-3"), `"download_limit":"1mbit"`)
	})

	m.Publish("1.3.0", harness.Random(5, size))
	// The other agents are in another region, because data from a neighbour does not count against the cap.
	r := m.RollOut("--version", "1.3.0", "--to", "agent:kiosk-1,kiosk-3,kiosk-4")
	b.open("/swarm?rollout=" + r.ID)
	row := func(id string) string {
		return `[...document.querySelectorAll('section[aria-label="Members of the swarm"] tr')].find(r => r.innerText.startsWith("` + id + `"))?.innerText`
	}
	b.until("the cap is that of the hour", `/of [12]mbit/.test(`+row("kiosk-3")+`)`)
	b.until("another machine has none", `/of unlimited/.test(`+row("kiosk-4")+`)`)
	b.shoot("swarm-capped")
	var swarm api.Swarm
	m.RunJSON(&swarm, "swarm", "show", r.ID)
	capped := slices.IndexFunc(swarm.Members, func(member api.SwarmMember) bool { return member.ID == "kiosk-3" })
	require.NotEqual(b.t, -1, capped)
	require.Greater(b.t, time.Duration(swarm.Members[capped].Took), 3*time.Second, "at 2 Mbit/s it takes 4.2 s")
	m.Run("settings", "unset", "agent.schedule", "--agent", "kiosk-3")
}

// viewer looks at every page as somebody who may change nothing: what the node
// would refuse is not offered, and what an admin is offered there is.
func (b *browser) viewer(m *harness.Mesh) {
	pages := []string{
		"/", "/agents", "/agents/kiosk-1", "/rollouts", b.first("/rollouts?state=with+failures"), b.first("/commands?state=rolled_back"),
		"/settings", "/settings?tab=history", "/settings?layer=agent:kiosk-3&q=schedule", "/upcoming", "/swarm", "/patches", "/mirror", "/trends", "/health", "/logs", "/audit",
	}
	const changes = `document.querySelectorAll('main [data-changes], main input[role="switch"]:not(:disabled)').length`
	offered := 0
	for _, page := range pages {
		b.open(page)
		b.settled()
		if b.eval(changes) != "0" {
			offered++
		}
	}
	require.GreaterOrEqual(b.t, offered, 6, "pages offer changes to an admin")

	b.signInAs(m.Run("operator", "create", "watcher", "--role", "viewer"))
	b.see("watcher (viewer)")
	for _, page := range pages {
		b.open(page)
		b.settled()
		require.Equal(b.t, "0", b.eval(changes), "%s offers a viewer what is refused", page)
	}
	b.open("/settings?q=.")
	b.seeRow("poll.pending", "300ms") // as text: a disabled field is too pale to read
	b.seeRow("history.age", "90d")
	b.shoot("viewer-settings")
	b.open("/rollouts/new")
	b.see("This needs the role operator")
	b.open("/trust")
	b.see("This needs the role admin")
	b.shoot("viewer-denied")
	b.signInAs(operatorKey(m))
}

// first follows the first link of a listing and returns where it leads.
func (b *browser) first(listing string) string {
	b.open(listing)
	b.until(listing+" has rows", `document.querySelector('.rf-table tbody tr')`)
	href := b.eval(`[...document.querySelectorAll('.rf-table tbody a')].map(a => a.getAttribute("href")).find(h => /^\/(rollouts|commands)\//.test(h))`)
	require.True(b.t, strings.HasPrefix(href, "/"), href)
	return href
}

func (b *browser) signInAs(credential string) {
	b.click("Sign out")
	b.fill("Credential", credential+kb.Enter)
	b.until("somebody is signed in", `document.querySelector('main h1')?.innerText !== "RedFlag"`)
}

// outlivesItsSession revokes the operator while a change of settings waits to be saved. The
// operator signs in with a new key, and saves it.
func (b *browser) outlivesItsSession(m *harness.Mesh) {
	create := func() string {
		file := filepath.Join(b.t.TempDir(), "shift.json")
		m.Run("operator", "create", "shift", "--role", "admin", "--out", file)
		return keyIn(m, file)
	}
	b.signInAs(create())
	b.open("/settings?q=poll.idle")
	b.until("the field is there", `document.querySelector('input[aria-label="poll.idle"]')`)
	b.refill("poll.idle", "7s")
	b.see("1 change not saved")
	m.Run("operator", "revoke", "shift")
	b.see("Your unsaved input is kept")
	b.shoot("session-ended")
	b.fill("Credential", create()+kb.Enter)
	b.see("1 change not saved")
	b.click("Save…")
	b.confirm("Save 1 change")
	b.until("nothing is pending", `!document.body.innerText.includes("not saved")`)
	require.Contains(b.t, m.Run("settings", "explain", "poll.idle", "--agent", "kiosk-4"), "7s")
	m.Run("settings", "set", "poll.idle=1s")
	b.signInAs(operatorKey(m))
}
