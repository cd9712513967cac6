package dashboard

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// flip presses a switch.
func (b *browser) flip(name string) {
	b.t.Helper()
	b.run("flip "+name, chromedp.Click(fmt.Sprintf(`//input[@aria-label=%q]/..`, name), chromedp.NodeVisible))
}

// watchesHealth opens the page once, and sees each change on it, whether it is made there or elsewhere.
func (b *browser) watchesHealth(m *harness.Mesh) {
	m.Run("settings", "set", "region.coordinator_lease=5s") // for the stand-in at the end of the day
	b.open("/")
	b.click("Health")
	b.seeRow("n1", "valid")
	b.see("leader")
	b.seeRow("us", "n2")
	b.see("The pool is empty")

	m.Run("settings", "set", "health.disk.min_free=1TiB", "--node", "n2")
	b.seeRow("speed of the disk", "critical on n2")
	b.shoot("health-critical")
	b.flip("Check disk")
	b.seeRow("speed of the disk", "off on n1, n2, n3")
	require.Regexp(b.t, `health.disk.enabled +false`, m.Run("settings"))
	m.Run("settings", "unset", "health.disk.min_free", "--node", "n2")
	b.flip("Check disk")
	b.seeRow("speed of the disk", "on n2: ")

	m.Run("agents", "label", "kiosk-4", "pool=server")
	b.seeRow("kiosk-4", "ready")
	b.choose("Agent selection", "Choose the least loaded")
	m.Eventually("the pool has the rule", func() bool { return strings.Contains(m.Run("pools", "--json"), "least_loaded") })
	m.Run("pools", "run", "collect_specs")
	b.seeRow("collect specs", "succeeded")

	b.flip("Debug logs")
	b.see("That ends in")
	m.Eventually("the level of a node changes", func() bool { return strings.Contains(m.Log("n2"), `"@level":"debug"`) })
	b.flip("Debug logs")
	b.see("write detailed logs for an hour")
}
