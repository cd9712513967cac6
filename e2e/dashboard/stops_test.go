package dashboard

import (
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// stopsWhatHasFinished pauses and resumes an install that has finished, and rolls it back without its turns.
func (b *browser) stopsWhatHasFinished(m *harness.Mesh) {
	m.Publish("1.2.1", harness.Random(6, 64<<10))
	b.open("/rollouts/new?artifact=app&version=1.2.1&select=agent:kiosk-5")
	b.fill("Machines per site", "1")
	b.click("Create…")
	b.confirm("Start on 1 machine")
	b.see("1 of 1 machine finished")
	var r api.Rollout
	m.RunJSON(&r, "rollout", "show", b.here())
	require.True(b.t, r.Renews, "the form sends no expiry")

	b.click("Pause…")
	b.see("new machines get the version before")
	b.shoot("pause-finished")
	b.confirm("Pause")
	b.see("Its commands have finished")
	b.shoot("finished-paused")
	b.click("Resume…")
	b.confirm("Resume")
	b.see("Resume sites…")
	b.see("Abort…")
	b.shoot("finished-assigned")

	b.click("Roll back…")
	b.see("The rollback has concurrency limits: 1 per site at a time")
	b.click("Drop the concurrency limits")
	b.click("Let all machines go back now")
	b.see("--per-site 0 --now")
	b.shoot("rollback-turns")
	b.confirm("Roll back 1 machine")
	b.see("without the concurrency limits of the install")
	b.see("1 of 1 machine finished")
}

// addsUpFreezes reads the freezes of a machine in its settings, and in the warning about a new rollout.
func (b *browser) addsUpFreezes(m *harness.Mesh) {
	day := func(n int) string { return time.Now().UTC().AddDate(0, 0, n).Format(time.DateOnly) }
	wide, own := day(-1)+".."+day(10), day(11)+".."+day(30)
	m.Run("settings", "set", "maintenance.freeze="+wide)
	m.Run("settings", "set", "maintenance.freeze="+own, "--agent", "kiosk-5")
	m.Run("settings", "set", "maintenance.freeze=exempt", "--agent", "kiosk-6")
	b.open("/agents/kiosk-5")
	b.see("cluster + agent:kiosk-5")
	b.shoot("agent-freezes")
	b.open("/settings?layer=agent:kiosk-6&q=freeze")
	b.see("Exempt from the freezes")
	b.open("/settings?layer=agent:kiosk-5&q=freeze")
	b.see("Also frozen by cluster: " + wide)
	b.shoot("settings-freezes")

	b.open("/rollouts/new?kind=reboot&select=agent:kiosk-5,kiosk-6")
	b.see("Freezes hold back 1 machine (kiosk-5) until the rollout has expired")
	b.shoot("new-rollout-warning")
	b.fill("Expires after", "40d")
	b.see("--expires 960h")
	b.settled()
	b.until("the warning is gone", `!document.body.innerText.includes("hold back")`)
	b.excuse("status of 400")
	b.fill("Machines per label", "roel=1"+kb.Enter)
	b.see("Did you mean role?")
	b.shoot("new-rollout-refused")
	for _, layer := range [][]string{nil, {"--agent", "kiosk-5"}, {"--agent", "kiosk-6"}} {
		m.Run(append([]string{"settings", "unset", "maintenance.freeze"}, layer...)...)
	}
}
