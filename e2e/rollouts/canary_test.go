//go:build unix

package rollouts

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// publishScripts publishes a bundle with these steps as app 1.
func publishScripts(m *harness.Mesh, steps map[string]string) {
	m.T.Helper()
	require.NoError(m.T, os.Mkdir(m.Path("bundle"), 0o700))
	for name, script := range steps {
		require.NoError(m.T, os.WriteFile(m.Path("bundle", name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	m.Run("publish", m.Path("bundle"), "--name", "app", "--version", "1", "--type", "exec")
}

func awaitRollout(m *harness.Mesh, what string, ok func(*api.Rollout) bool) (r api.Rollout) {
	m.T.Helper()
	m.Eventually(what, func() bool {
		r = api.Rollout{}
		m.RunJSON(&r, "rollout", "show", "r1")
		return ok(&r)
	})
	return r
}

func halted(r *api.Rollout) bool { return r.State == api.RolloutHalted }

// TestDeadCanaryStopsTheRollout installs an update that freezes its machine's agent. The canary returns late.
func TestDeadCanaryStopsTheRollout(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agents(m.Found(), 3, "role=kiosk")
	m.Run("settings", "set", "rollout.offline_after=1s", "rollout.lost_after=1s")
	publishScripts(m, map[string]string{"install": "test -e " + m.Path("harmless") + " || { echo $PPID >>" + m.Path("frozen") + "; kill -STOP $PPID; }"})
	t.Cleanup(func() { _ = exec.Command("sh", "-c", "kill -CONT $(cat "+m.Path("frozen")+")").Run() })
	m.Run("rollout", "create", "app@1", "--to", "all", "--wave", "1", "--rollout-id", "r1")

	r := awaitRollout(m, "the rollout halts", halted)
	require.Equal(t, 1, r.Lost)
	require.Len(t, strings.Fields(m.Sh("cat "+m.Path("frozen"))), 1, "one machine has got the update")
	canary := r.Concerns[0].AgentID
	require.Regexp(t, canary+` has been silent for \d+ s since it began to install, and counts as failed`, m.Run("rollout", "show", "r1"))
	m.Eventually("an event names the canary", func() bool {
		return regexp.MustCompile(canary + ": .* silent or unhealthy").MatchString(m.Run("events"))
	})

	m.Sh("touch " + m.Path("harmless") + "; kill -CONT $(cat " + m.Path("frozen") + ")")
	m.Eventually("the operator sees it return", func() bool {
		return strings.Contains(m.Run("rollout", "show", "r1"), canary+" is back, and its command has succeeded")
	})
	m.Run("rollout", "resume", "r1")
	require.Equal(t, 3, m.AwaitRollout("r1").Counts["succeeded"])
}

// TestSoakOfACanary lets the first wave pass its soak, and breaks the application during that of the second.
func TestSoakOfACanary(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agents(m.Found(), 3, "role=kiosk")
	// On the second machine, verify passes only during the install.
	publishScripts(m, map[string]string{
		"install": "echo >>" + m.Path("installs") + "; wc -l <" + m.Path("installs") + ` >"$REDFLAG_STATE_DIR/number"`,
		"verify":  `cd "$REDFLAG_STATE_DIR"; test "$(cat number)" -eq 1 || mkdir verified 2>/dev/null || { echo no database; exit 1; }`,
	})
	m.Run("rollout", "create", "app@1", "--to", "all", "--wave", "1,2", "--soak", "2s", "--rollout-id", "r1")
	r := awaitRollout(m, "the rollout halts", halted)
	require.Equal(t, []int{2, 2, 2, 1}, []int{r.Wave, r.Released, r.Counts[api.StateSucceeded], r.Unwell})
	require.Regexp(t, `failed its soak: step verify: .*no database`, m.Run("rollout", "show", "r1"))
}
