//go:build linux

package dashboard

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/terminaltest"
)

// An operator signs in with the link that "redflag dashboard" prints, and gets a new one after each lock.
func TestSignInByLink(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	m := harness.NewMesh(t)
	m.Found()
	terminal := terminaltest.New(t)
	startDashboardAt(m, terminal)
	seen := 0
	nextLink := func() (base, fragment string) {
		var links [][]string
		m.Eventually("the command prints a link", func() bool {
			links = regexp.MustCompile(`open (http://[\d.:]+)/(#code=\w+)\n`).FindAllStringSubmatch(m.Log("dashboard"), -1)
			return len(links) > seen
		})
		seen = len(links)
		return links[seen-1][1], links[seen-1][2]
	}
	base, first := nextLink()
	b := newBrowser(m, chromium, base)
	b.excuse("status of 401") // a link that is used
	signedIn := func() {
		b.see("founder (admin)")
		require.Empty(t, b.eval("location.hash"), "the code does not stay in the address")
	}
	lock := func() {
		b.eval(`localStorage.setItem("redflag-active", Date.now() - 15 * 60000)`)
		b.see("has locked after 15 minutes")
		b.see("press Enter in the terminal")
	}
	inThisTab := func(fragment string) { b.eval("location.hash = " + strconv.Quote(fragment)) }

	b.open("/" + first)
	signedIn()
	b.open("/agents" + first) // the browser still has the key
	signedIn()

	lock()
	b.shoot("locked-link")
	inThisTab(first)
	b.see("if that was not you")
	terminal.Type("\n")
	_, second := nextLink()
	inThisTab(second)
	signedIn()

	lock()
	terminal.Type("\n")
	_, third := nextLink()
	otherTab, closeTab := chromedp.NewContext(b.ctx)
	defer closeTab()
	require.NoError(t, chromedp.Do(otherTab, chromedp.Navigate(base+"/"+third)))
	signedIn()
	closeTab()

	lock()
	b.fill("Credential", operatorKey(m)+kb.Enter)
	signedIn()
	b.requireQuiet()
}

// startDashboardAt runs "redflag dashboard" with a terminal as its input, until the test ends.
func startDashboardAt(m *harness.Mesh, terminal *terminaltest.Terminal) {
	log, err := os.Create(m.Path("dashboard.log"))
	require.NoError(m.T, err)
	defer log.Close()
	cmd := exec.CommandContext(m.T.Context(), m.Bin, "dashboard", "--listen", "127.0.0.1:0", "--credential", m.Path("n1", "operator.json"))
	cmd.Env = append(cmd.Environ(), "XDG_CACHE_HOME="+m.Path("cache"))
	cmd.Stdin = terminal.Input
	cmd.Stdout = log
	cmd.Stderr = log
	require.NoError(m.T, cmd.Start())
	m.T.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
}
