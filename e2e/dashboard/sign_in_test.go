package dashboard

import (
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// A customer's operator signs in, rolls out, and is revoked. Meanwhile the provider changes its key.
func TestSignIn(t *testing.T) {
	t.Parallel()
	// One after the other, because both need the port to which the browser returns.
	t.Run("zitadel", func(t *testing.T) { signsIn(t, withZitadel) })
	t.Run("oidc-provider", func(t *testing.T) { signsIn(t, withOIDCProvider) })
}

func signsIn(t *testing.T, start func(*testing.T, *harness.Mesh) (*harness.Proc, provider)) {
	t.Helper()
	chromium := needDashboard(t)
	m := harness.NewMesh(t)
	m.Env = []string{"XDG_CACHE_HOME=" + m.Path("cache"), "BROWSER=true"}
	n1, at := start(t, m)
	for id, customer := range map[string]string{"acme-1": "acme", "acme-2": "acme", "rival-1": "rival"} {
		m.Agent(id, "eu", n1, "--label", "customer="+customer, "--label", "site="+customer+"-shop")
	}
	m.Publish("1.0.0", harness.Random(1, 1<<16))
	m.Publish("0.9.0", harness.Random(2, 1<<16))
	m.Run("rollout", "create", "app@0.9.0", "--watch", "--to", "customer=acme,rival", "--rollout-id", "both")
	issuer := at.issuer
	company := m.Path("company.json")
	m.Run(append([]string{
		"provider", "set", "company", "--issuer", issuer, "--client-id", "redflag", "--viewer-client-id", "redflag-viewer",
		"--rule", "admin if groups=it", "--rule", "operator in customer=acme if groups=acme", "--out", company,
	}, at.flags...)...)

	m.Start("dashboard", "dashboard", "--listen", "127.0.0.1:0", "--credential", company)
	printed := func(pattern string) (found string) {
		m.Eventually("the command prints "+pattern, func() bool {
			found = regexp.MustCompile(pattern).FindString(m.Log("dashboard"))
			return found != ""
		})
		return found
	}
	b := newBrowser(m, chromium, issuer)
	b.excuse("another host: "+issuer, "another host: http://127.0.0.1:", "another host: http://localhost:7423/")
	b.run("open the provider", chromedp.Navigate(printed(issuer+`/auth\S+`)))
	b.logIn("anna@acme")
	b.see("anna (operator)")
	b.moveTo(b.eval("location.origin"))
	b.rollsOutWithinAScope(m)
	b.requireQuiet() // no page has requested what is closed
	for _, command := range [][]string{{"agents"}, {"rollout", "list"}, {"rollout", "show", "both"}, {"commands"}, {"patches"}, {"sites"}, {"events"}, {"upcoming"}, {"logs"}, {"agents", "show", "acme-1"}} {
		require.NotContains(t, m.Run(append(command, "--credential", company)...), "rival")
	}
	require.NotContains(t, m.Run("audit", "--who", "anna"), "denied")

	resp, err := at.client.Post(issuer+"/rotate", "", nil)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	b.open("/agents")
	b.see("acme-1")
	b.eval(`localStorage.setItem("redflag-active", Date.now() - 15 * 60000)`)
	b.see("has locked after 15 minutes")
	b.shoot("locked")
	b.open("/agents")
	b.click("Sign in at company")
	b.logIn("anna@acme")
	b.see("acme-2")

	b.excuse("status of 401")
	m.Run("agents", "--credential", company)
	b.click("Sign out")
	m.Eventually("the cluster ends the session, which the commands share", func() bool {
		_, problem, err := m.Try("agents", "--credential", company)
		return err != nil && strings.Contains(problem, "redflag login")
	})
	require.Contains(t, m.Run("audit", "--who", "anna"), "signed out")
	b.open("/agents")
	b.click("Sign in at company")
	b.logIn("anna@acme")
	b.see("acme-2")

	m.Run("operator", "revoke", "anna")
	b.see("Your session has ended")
	_, problem, err := m.Try("agents", "--credential", company)
	require.Error(t, err)
	require.Contains(t, problem, "redflag login")

	b.moveTo(n1.Runtime.API)
	b.open("/rollouts")
	b.see("Sign in at company")
	b.shoot("login-provider")
	b.click("Sign in at company")
	b.logIn("bo@it")
	b.see("bo (viewer)")
	b.see("app 1.0.0")
	b.visit("provider-denied", "/rollouts/new", "everybody is a viewer")
	b.visit("provider-audit", "/audit", "signed in")
	b.click("Sign out")
	b.excuse("status of 403")
	b.click("Sign in at company")
	b.logIn("eve@sales")
	b.see("groups=staff,sales")
	b.fill("Credential", operatorKey(m)+kb.Enter)
	b.see("founder (admin)")
	b.visit("provider-operators", "/trust?tab=operators", "anna")
	b.requireQuiet()
}

// moveTo makes open use another address.
func (b *browser) moveTo(base string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.base = base
}

// logIn fills in the provider's form.
func (b *browser) logIn(user string) {
	b.t.Helper()
	b.see("Username")
	b.fill("Username", user)
	b.fill("Password", "secret")
	b.click("Login")
}

func (b *browser) rollsOutWithinAScope(m *harness.Mesh) {
	b.open("/rollouts/new")
	b.choose("Artifact", "app")
	b.choose("Version", "1.0.0")
	b.click("Every machine")
	b.fill("Reason", "CHG-1042")
	b.see("2 machines in 1 region")
	b.shoot("scoped-new-rollout")
	b.click("Create…")
	b.confirm("Start on 2 machines")
	b.see("2 of 2 machines finished")
	require.Equal(b.t, string(harness.Random(1, 1<<16)), m.Installed("acme-1"))
	var made api.Rollout
	m.RunJSON(&made, "rollout", "show", b.here())
	require.Regexp(b.t, `^anna\+`, made.CreatedBy)
	require.Contains(b.t, m.Run("audit"), "CHG-1042")
	require.Contains(b.t, m.Sh("cd "+m.Path()+" && redflag report --month $(date -u +%Y-%m) && cat redflag-report-*.html"), "CHG-1042")
	for name, page := range map[string][2]string{
		"overview": {"/", "Needs attention"}, "agents": {"/agents", "acme-2"}, "agent": {"/agents/acme-1", "Latest log lines"},
		"rollouts": {"/rollouts", "app 1.0.0"}, "own": {"/rollouts/" + made.ID, "CHG-1042"}, "shared": {"/rollouts/both", "acme-1"},
		"history": {"/commands", "acme-1"}, "command": {"/commands/both:acme-1", "acme-1"}, "upcoming": {"/upcoming", "Timeline"},
		"patches": {"/patches", "Patches"}, "sites": {"/sites", "acme-shop"}, "site": {"/sites/acme-shop", "acme-shop"},
		"logs": {"/logs", "Logs"}, "closed": {"/health", "about the whole cluster"},
	} {
		b.open(page[0])
		b.see(page[1])
		b.shoot("scoped-" + name)
		require.NotContains(b.t, b.eval("document.body.innerText"), "rival", name)
	}
}
