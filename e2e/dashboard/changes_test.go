package dashboard

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/node/identity"
)

// TestDashboardChanges presses the buttons that change the cluster and that the day of
// TestDashboard does not need. The CLI sees each change.
func TestDashboardChanges(t *testing.T) {
	t.Parallel()
	chromium := needDashboard(t)
	m := harness.NewMesh(t)
	// Browsers do not accept the certificate of n1, so the operators open the dashboard at n2.
	n1 := m.FoundBy(m.Node("n1", "eu", "--api-listen", "0.0.0.0:0"))
	token := m.Run("token", "create", "--kind", "node", "--seats", "2")
	n2 := m.Node("n2", "us", "--join", n1.Runtime.Mesh, "--token", token, "--non-voter")
	b := newBrowser(m, chromium, n2.Runtime.API)
	b.excuse("status of 404", "status of 401")
	b.signIn(m)
	gone := m.Node("n3", "ap", "--join", n1.Runtime.Mesh, "--token", token, "--non-voter")
	agent := m.Agent("a1", "eu", n1)
	m.Publish("1.0.0", harness.Random(1, 1<<10))

	b.createsOperator(m)
	b.revokesToken(m)
	b.undoesSetting(m)
	b.soaks(m)
	b.fetchesAhead(m)
	agent.Kill()
	b.aborts(m)
	gone.Kill()
	b.open("/health")
	b.see("Remove…")
	b.shoot("health-lost")
	b.click("Remove…") // only a node that does not answer has it
	b.confirm("Remove 1 node")
	m.Eventually("the node is removed", func() bool { return !strings.Contains(m.Run("nodes"), "n3") })
	b.makesToken(m, n2)
	b.requireQuiet()
}

// clickIn presses a button in the row of a table that contains a text.
func (b *browser) clickIn(row, button string) {
	b.t.Helper()
	b.run("click "+button+" of "+row, chromedp.Click(fmt.Sprintf(`//tr[contains(., %q)]//button[normalize-space(.)=%q]`, row, button), chromedp.NodeVisible))
}

// seeRow waits for a table row that contains both texts.
func (b *browser) seeRow(row, text string) {
	b.t.Helper()
	b.until(row+" has "+text, fmt.Sprintf(`[...document.querySelectorAll("tr")].some(r => r.offsetHeight && r.innerText.includes(%q) && r.innerText.includes(%q))`, row, text))
}

// download presses a button, and returns the content of the file that it saves.
func (b *browser) download(m *harness.Mesh, button, pattern string) string {
	b.t.Helper()
	call(b, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: cdpbrowser.SetDownloadBehaviorBehaviorAllow, DownloadPath: m.Dir})
	b.click(button)
	var content []byte
	m.Eventually(pattern+" is saved", func() bool {
		if files, _ := filepath.Glob(m.Path(pattern)); len(files) > 0 {
			content, _ = os.ReadFile(files[0])
		}
		return len(content) > 0
	})
	return string(content)
}

// createsOperator creates an admin. The saved credential works with the CLI and for signing in,
// until the operator is revoked.
func (b *browser) createsOperator(m *harness.Mesh) {
	b.open("/trust?tab=operators")
	b.click("New operator")
	b.fill("Name", "maria")
	b.choose("Role", "admin")
	b.shoot("new-operator")
	b.click("Create operator")
	b.see("The key is only in this window")
	b.shoot("new-operator-key")
	b.download(m, "Save credential file", "maria.json")
	file := m.Path("maria.json")
	var cred identity.Credential
	require.NoError(b.t, harness.ReadJSON(file, &cred))
	require.Equal(b.t, []string{m.First.Runtime.API}, cred.Servers, "others can reach it")
	require.Contains(b.t, m.Run("operator", "whoami", "--credential", file), `"admin"`)
	m.Run("settings", "set", "poll.failing=2s", "--credential", file)
	b.click("Done")
	b.signInAs(keyIn(m, file))
	b.see("maria (admin)")
	b.signInAs(operatorKey(m))

	b.open("/trust?tab=operators")
	b.clickIn("maria", "Revoke…")
	b.confirm("Revoke 1 operator")
	b.see("revoked")
	_, _, err := m.Try("nodes", "--credential", file)
	require.Error(b.t, err)
}

func (b *browser) revokesToken(m *harness.Mesh) {
	id, _, _ := strings.Cut(strings.TrimPrefix(m.Run("token", "create", "--seats", "7"), "rf1."), ".")
	b.open("/trust?tab=tokens")
	b.clickIn(id, "Revoke…")
	b.confirm("Revoke 1 token")
	b.seeRow(id, "revoked")
}

func (b *browser) undoesSetting(m *harness.Mesh) {
	m.Run("settings", "set", "poll.failing=17s")
	b.open("/settings?tab=history")
	b.clickIn("17s", "Undo…")
	b.see("17s → 2s")
	b.confirm("Restore 1 setting")
	m.Eventually("the former value is back", func() bool { return !strings.Contains(m.Run("settings"), "17s") })
}

// soaks creates a rollout with a soak, in which the application then breaks.
func (b *browser) soaks(m *harness.Mesh) {
	m.Run("publish", m.Path("app.bin"), "--name", "till", "--version", "1.0.0", "--check", "command:test ! -e "+m.Path("broken"), "--check-within", "2s")
	b.open("/rollouts/new?artifact=till&version=1.0.0&select=all")
	b.fill("Soak", "2h")
	b.see("--soak 2h")
	b.see("1 machine in 1 site: about")
	b.shoot("new-rollout-soak")
	b.click("Create…")
	b.confirm("Start on 1 machine")
	b.see("1 machine is still watched")
	b.shoot("rollout-soaking")
	require.NoError(b.t, os.WriteFile(m.Path("broken"), nil, 0o600))
	b.see("a1 failed its soak")
	b.shoot("rollout-unwell")
}

// fetchesAhead creates a rollout whose machine downloads, and then waits for its application.
func (b *browser) fetchesAhead(m *harness.Mesh) {
	m.Run("publish", m.Path("app.bin"), "--name", "menu", "--version", "1.0.0")
	m.Run("agent", "hold", "--data-dir", m.Path("a1"), "--for", "1h", "--reason", "stocktaking")
	b.open("/rollouts/new?artifact=menu&version=1.0.0&select=all")
	b.run("fetch ahead", chromedp.Click(`//label[normalize-space(.)="Fetch ahead"]`, chromedp.NodeVisible))
	b.fill("Machines per site", "1")
	b.fill("Override holds after", "72h")
	b.see("--fetch-ahead --per-site 1 --override-holds-after 72h")
	b.shoot("new-rollout-timing")
	b.click("Create…")
	b.confirm("Start on 1 machine")
	b.see("stocktaking")
	b.see("1 of 1 machine")
	b.shoot("rollout-held")
}

// aborts cancels a command and a rollout whose machine is off.
func (b *browser) aborts(m *harness.Mesh) {
	for _, id := range []string{"first", "second"} {
		m.Run("rollout", "create", "app", "--version", "1.0.0", "--to", "all", "--rollout-id", id)
	}
	b.open("/commands/first:a1")
	b.click("Cancel…")
	b.confirm("Cancel on 1 machine")
	m.Eventually("the command is cancelled", func() bool { return m.CommandOf(harness.Rollout{ID: "first"}, "a1").State == "cancelled" })
	b.open("/rollouts/second")
	b.click("Abort…")
	b.confirm("Abort for 1 machine")
	m.Eventually("the rollout is cancelled", func() bool { return m.CommandOf(harness.Rollout{ID: "second"}, "a1").State == "cancelled" })
}
