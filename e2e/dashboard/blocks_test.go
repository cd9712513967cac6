//go:build linux

package dashboard

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

const blocksCard = `document.querySelector('section[aria-label="Blocked versions"]')`

// seeBlocked waits for texts in the list of blocked versions.
func (b *browser) seeBlocked(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.until("a block has "+text, fmt.Sprintf("%s?.innerText.includes(%q)", blocksCard, text))
	}
}

// haltsAndReleases has a set fail its health check. Another set with the same version waits until that is released.
func (b *browser) haltsAndReleases(m *harness.Mesh, canary *harness.PrivateRoot, source harness.PatchSource) {
	deb, err := os.ReadFile(canary.Pack(harness.Deb{Name: "shop", Version: "3.0"}))
	require.NoError(b.t, err)
	require.NoError(b.t, os.WriteFile(source.Pool("shop", "3.0"), deb, 0o600))
	source.Index()
	canary.Must("rm /run/reboot-required /var/lib/apt/lists/*Release && apt-get -q update")
	canary.Scan()
	to := "agent:" + canary.Agent
	canary.Approve("2027.02", "--to", to, "--reboot", "never", "--check", "command:false", "--check-within", "1s")
	b.approvesWithLists("2027.03", to)

	m.Run("rollout", "create", "patches@2027.02", "--to", "all", "--wave", "label:ring=canary", "--no-retry", "--rollout-id", "bad")
	b.open("/rollouts/bad")
	failure := []string{"shop 3.0", "It failed on " + canary.Agent, "command:false"}
	b.seeBlocked(failure...)
	b.seePrimary("See why")
	b.shoot("day-halted")
	b.readsDialog("Unblock…", "Rollout bad is resumed too")
	b.readsDialog("Resume…", "It unblocks the package versions")
	b.readsDialog("Roll back…", "This blocks the package versions")
	b.click("See why")
	b.until("the failed commands are listed", `location.pathname === "/commands" && location.search.includes("failure")`)
	b.seeRow(canary.Agent, "patches 2027.02")

	m.Run("rollout", "create", "patches@2027.03", "--to", to, "--rollout-id", "other")
	b.open("/rollouts/other")
	b.seeRow(canary.Agent, "shop 3.0 is blocked")
	b.seeBlocked("Rollouts that wait: other")
	b.readsDialog("Pause…", "This blocks the package versions")
	b.open("/rollouts/bad")
	b.click("Abort…")
	b.see("This blocks the package versions")
	b.confirm("Abort for 1 machine")
	b.seeBlocked("was aborted")

	b.open("/patches")
	b.seeBlocked(failure...)
	b.open("/")
	b.click("Show blocked versions")
	b.seeBlocked(failure...)
	b.shoot("day-blocked")
	require.Equal(b.t, "2.0 install ok installed", canary.Dpkg("shop"))
	b.click("Unblock…")
	b.confirm("Unblock")
	b.until("nothing is blocked", "!"+blocksCard)
	b.open("/rollouts/other")
	b.see("1 of 1 machine finished")
	require.Equal(b.t, "3.0 install ok installed", canary.Dpkg("shop"))
}

// approvesWithLists signs a set whose exceptions are separated by commas and spaces. One matches nothing.
func (b *browser) approvesWithLists(name, machines string) {
	b.open("/patches/approve?select=" + machines)
	b.fill("Name", name)
	b.click("More options")
	b.click("With if-needed, also reboot if a service still runs replaced code")
	b.see("--reboot-for-services=false")
	b.fill("Except these packages", "scale,sclae python[2,3]*")
	b.see("--except scale --except sclae --except 'python[2,3]*'")
	b.click("Preview")
	b.see(`"sclae" matches no package`)
	b.fill("Passphrase", keysPassphrase+kb.Enter)
	b.seeRow(name, "none yet")
}

// readsDialog presses a button, finds a text in its dialog, and closes that.
func (b *browser) readsDialog(button, text string) {
	b.t.Helper()
	b.click(button)
	b.see(text)
	b.confirm("Close")
	b.until("the dialog closes", `!document.querySelector('[role="dialog"]')`)
}

// readsStandInsAndAbsence gives the page of a rollout an answer that takes a policy and two weeks to come about.
func (b *browser) readsStandInsAndAbsence(m *harness.Mesh) {
	var r api.Rollout
	m.RunJSON(&r, "rollout", "show", "other")
	r.Agents = 3
	r.Counts = map[api.State]int{api.StateSucceeded: 2, api.StateTimedOut: 1}
	r.Absent = 1
	r.StandIns = []string{"till-7"}
	answer, err := json.Marshal(r)
	require.NoError(b.t, err)
	b.open("/rollouts/other")
	b.settled()
	b.eval(`(real => window.fetch = (path, init) => path === "/v1/rollouts/other" ? Promise.resolve(new Response(` + strconv.Quote(string(answer)) + `)) : real(path, init))(fetch)`)
	b.see("could not prove: till-7")
	b.see("2 succeeded, 1 offline")
	b.see("which is no failure")
	require.Contains(b.t, b.eval(`document.querySelector("main h1").innerText`), "done")
	b.shoot("day-stand-in")
}
