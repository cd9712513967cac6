package dashboard

import (
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// keepsWindowsOfOthers edits the windows of a layer that has a temporary one, while another operator does too.
func (b *browser) keepsWindowsOfOthers(m *harness.Mesh) {
	set := func(args ...string) {
		m.Run(append([]string{"settings", "set", "--label", "role=till", "--label", "site=berlin"}, args...)...)
	}
	shows := func(days string) {
		b.until("the form shows only "+days, `[...document.querySelectorAll('[role="dialog"] label')].
			filter(l => l.innerText === "Days").map(l => l.control.value).join() === "`+days+`"`)
	}
	set("maintenance.windows=sat 01:00-02:00 UTC", "--for", "8h")
	b.open("/upcoming")
	b.click("Windows…")
	b.click("Add a window")
	b.refill("Machines", "site=berlin,role=till")
	shows("sat")
	b.refill("Days", "mon")
	b.see("The one that you save here does not end")
	b.shoot("windows-temporary")

	set("maintenance.windows=sun 01:00-02:00 UTC")
	b.excuse("status of 412")
	b.confirm("Save")
	b.see("repeat the change")
	shows("sun")
	b.refill("Days", "mon")
	b.confirm("Save")
	b.see("Saved for the machines with role=till,site=berlin")
	require.Contains(b.t, m.Run("settings", "history"), "mon 01:00-02:00 UTC")
	b.confirm("Close")
}
