package dashboard

import (
	"os"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// asksBeforeUninstall rolls back a Windows setup program. Its machine is off, and might turn up with it.
func (b *browser) asksBeforeUninstall(m *harness.Mesh, offline string) {
	require.NoError(b.t, os.WriteFile(m.Path("setup.exe"), []byte("MZ"), 0o600))
	m.Run("publish", m.Path("setup.exe"), "--name", "till", "--version", "2", "--type", "exe", "--args", "/S", "--product", "Till")
	var r harness.Rollout
	m.RunJSON(&r, "rollout", "create", "till", "--version", "2", "--to", "agent:"+offline)
	m.Run("rollout", "pause", r.ID)

	b.open("/rollouts/" + r.ID)
	b.click("Roll back…")
	b.excuse("status of 409")
	b.confirm("Roll back")
	b.see("Nothing was rolled back yet")
	b.see("may delete the program's data")
	b.shoot("rollback-uninstaller")
	b.click("Run the uninstaller")
	b.confirm("Roll back")
	b.see("till rollback")
}
