package demo

import (
	"context"
	"errors"
	"io"
	"os/exec"
	"strings"
)

// ServeDashboard runs "redflag dashboard" for the mesh until ctx ends. That command prints a link that signs in, and a
// new one for each Enter if in is a terminal.
func (m *Mesh) ServeDashboard(ctx context.Context, in io.Reader, out io.Writer) error {
	servers := strings.Join(m.client.Servers, ",") // with this flag, the command keeps no list of nodes in the user's cache
	cmd := exec.CommandContext(ctx, m.Exe, "dashboard", "--credential", m.CredentialFile(), "--keys", m.KeysDir(), "--server", servers)
	cmd.Env = cleanEnv()
	cmd.Stdin = in
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = foregroundAttributes()
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); exited { // it was stopped, or has printed why it ended
		return nil
	}
	return err
}
