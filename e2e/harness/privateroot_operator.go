//go:build linux

package harness

import (
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Publish publishes the file of this machine at path, and returns what the
// command printed.
func (r *PrivateRoot) Publish(path, name, version string, flags ...string) string {
	r.T.Helper()
	out, err := r.TryPublish(path, name, version, flags...)
	require.NoError(r.T, err, out)
	return out
}

// TryPublish is Publish for a command that may fail.
func (r *PrivateRoot) TryPublish(path, name, version string, flags ...string) (string, error) {
	r.T.Helper()
	shared.signing.Lock()
	defer shared.signing.Unlock()
	out, errOut, err := r.Try(append([]string{"publish", path, "--name", name, "--version", version}, flags...)...)
	return out + errOut, err
}

// Payload writes a file to publish, on this machine.
func (r *PrivateRoot) Payload(content string) string {
	r.T.Helper()
	path := filepath.Join(r.T.TempDir(), "payload.bin")
	require.NoError(r.T, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// RollOut rolls a version out to the agent, without retries, and returns the
// command when it is finished.
func (r *PrivateRoot) RollOut(name, version string, flags ...string) Command {
	r.T.Helper()
	made := r.Finish(append([]string{"rollout", "create", name, "--version", version, "--to", "agent:" + r.Agent, "--no-retry"}, flags...)...)
	return r.CommandOf(made, r.Agent)
}

// Succeeds rolls a version out to the agent, and requires the command to succeed.
func (r *PrivateRoot) Succeeds(name, version string) Command {
	r.T.Helper()
	c := r.RollOut(name, version)
	require.Equal(r.T, "succeeded", c.State, "%s %s: %+v", name, version, c.Failure)
	return c
}

// RollBack undoes the agent's last install of an artifact on that agent, and returns the finished command.
func (r *PrivateRoot) RollBack(name string, flags ...string) Command {
	r.T.Helper()
	made := r.Finish(append([]string{"rollout", "rollback", r.LastInstall(r.Agent, name), "--to", "agent:" + r.Agent}, flags...)...)
	return r.CommandOf(made, r.Agent)
}

// WantState fails the test, showing the command's reason, unless the command is in the given state.
func (r *PrivateRoot) WantState(state string, c Command) {
	r.T.Helper()
	require.Equal(r.T, state, c.State, "%+v", c.Failure)
}

// Allow lets nodes fetch from a host. Tests that share the node change its settings at the same time.
func (r *PrivateRoot) Allow(host string) {
	r.T.Helper()
	r.Retry(host+" is allowed", "mirror", "origins", "--allow", host)
}

// Scan makes the agent scan its machine.
func (r *PrivateRoot) Scan() {
	r.T.Helper()
	made := r.Finish("rollout", "create", "--kind", "scan", "--to", "agent:"+r.Agent, "--no-retry")
	r.WantState("succeeded", r.CommandOf(made, r.Agent))
}

// DelegatePatchSets creates a role that may sign only the patch sets that match a pattern. It returns a directory with
// nothing but that role's key and the metadata.
func (m *Mesh) DelegatePatchSets(role, pattern string) (dir string) {
	m.T.Helper()
	shared.signing.Lock()
	defer shared.signing.Unlock()
	dir = m.T.TempDir()
	m.Run("keys", "new", role, "--keys", dir)
	m.Run("keys", "delegate", role, "--patch-sets-only", "--path", "patches/"+pattern, "--public-key", filepath.Join(dir, "keys", role+".pub"))
	for _, name := range []string{"1.root.json", "root.json", "targets.json"} {
		require.NoError(m.T, os.WriteFile(filepath.Join(dir, name), Must(os.ReadFile(m.Path("keys", name))), 0o600))
	}
	return dir
}

// Preview is the JSON of an approval's dry run.
type Preview struct {
	Set    api.PatchSet
	Deltas []api.DeltaForecast
	DryRun struct {
		Answers []struct{ Result *api.PatchResult }
	} `json:"rehearsal"`
}

// Preview returns what Approve would sign.
func (r *PrivateRoot) Preview(version string, flags ...string) (p Preview) {
	r.T.Helper()
	r.RunJSON(&p, append([]string{"patches", "approve", version, "--dry-run"}, flags...)...)
	require.NotEmpty(r.T, p.Set.Packages)
	return p
}

// Approve approves a patch set, and returns what the command printed.
func (r *PrivateRoot) Approve(version string, flags ...string) string {
	r.T.Helper()
	shared.signing.Lock()
	defer shared.signing.Unlock()
	out, errOut, err := r.Try(append([]string{"patches", "approve", version, "--yes"}, flags...)...)
	require.NoError(r.T, err, "%s%s", out, errOut)
	return out + errOut
}
