package harness

import (
	"os"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
)

// Publish signs payload as version of "app".
func (m *Mesh) Publish(version string, payload []byte) {
	m.T.Helper()
	file := m.Path("app.bin")
	require.NoError(m.T, os.WriteFile(file, payload, 0o600))
	m.Run("publish", file, "--name", "app", "--version", version)
}

// Rollout is a part of what redflag rollout show prints.
type Rollout struct {
	ID            string         `json:"id"`
	State         string         `json:"state"`
	Counts        map[string]int `json:"counts"`
	Waiting       string         `json:"waiting"`
	CorrelationID string         `json:"correlation_id"`
}

// Command is a part of what redflag commands show prints.
type Command struct {
	State   string `json:"state"`
	Failure *struct {
		Class   string `json:"class"`
		Message string `json:"message"`
	} `json:"failure"`
	Log struct {
		Stdout  string          `json:"stdout"`
		Patches api.PatchResult `json:"patches"`
	} `json:"log"`
}

// AllAtOnce adds to the arguments of a command that creates a rollout the flags with which all machines change together,
// whatever happens to the others. It is for tests of something else than the plan, such as the speed of a swarm.
func AllAtOnce(args ...string) []string {
	return append(args[:len(args):len(args)], "--wave", "100%", "--per-site", "0", "--soak", "0", "--max-failure-ratio", "100")
}

// RollOut creates a rollout of "app" and waits for its end.
func (m *Mesh) RollOut(args ...string) Rollout {
	m.T.Helper()
	return m.Finish(append([]string{"rollout", "create", "app"}, args...)...)
}

// Finish runs a command that creates a rollout, and waits for the end of the rollout.
func (m *Mesh) Finish(args ...string) (r Rollout) {
	m.T.Helper()
	m.RunJSON(&r, args...)
	return m.AwaitRollout(r.ID)
}

// LastInstall returns the ID of the newest rollout that has installed an artifact on an agent.
func (m *Mesh) LastInstall(agent, artifact string) string {
	m.T.Helper()
	var commands []api.Command
	m.RunJSON(&commands, "commands", "--agent", agent, "--artifact", artifact)
	for _, c := range commands {
		if c.Kind == api.KindInstall && !c.StartedAt.IsZero() {
			return c.RolloutID
		}
	}
	m.T.Fatalf("no rollout has installed %s on %s: %+v", artifact, agent, commands)
	return ""
}

// AwaitRollout waits until a rollout has halted, or has finished on all of its machines.
func (m *Mesh) AwaitRollout(id string) (r Rollout) {
	m.T.Helper()
	// A rollout takes several polls of its agents, so early checks would only start processes.
	m.poll(longestPause, testwait.Patience, "rollout "+id+" ends", func() bool {
		m.RunJSON(&r, "rollout", "show", id)
		return r.State == "halted" || (r.State == "done" && r.Counts["pending"]+r.Counts["leased"]+r.Counts["running"] == 0)
	})
	return r
}

// CommandOf returns the command of a rollout for one agent.
func (m *Mesh) CommandOf(r Rollout, agent string) Command {
	m.T.Helper()
	var c Command
	m.RunJSON(&c, "commands", r.ID+":"+agent)
	return c
}

// Installed returns the bytes that an agent runs.
func (m *Mesh) Installed(agent string) string {
	m.T.Helper()
	b, err := os.ReadFile(m.Path(agent, "artifacts", "app", "current", "app.bin"))
	require.NoError(m.T, err)
	return string(b)
}

// Has reports whether the installed "app" of an agent has this content.
func (m *Mesh) Has(agent, content string) bool {
	b, err := os.ReadFile(m.Path(agent, "artifacts", "app", "current", "app.bin"))
	return err == nil && string(b) == content
}
