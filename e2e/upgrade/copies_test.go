//go:build linux

package upgrade

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// lastWithTwoCopies is 1.1.0, which keeps a copy of each installed file for its peers.
const lastWithTwoCopies = "f9356806"

// An upgraded agent deletes its second copy. After a rollback, the released agent works with what is left.
func TestDataDirectoryShrinksAndStillSuitsTheReleasedAgent(t *testing.T) {
	released := harness.ReleasedBinary(t, lastWithTwoCopies)
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	agent := releasedAgent(m, "a1", lastWithTwoCopies)
	restart := func(binary string) {
		agent.Kill()
		agent.Bin = binary
		agent.Start()
	}
	const size = 8 << 20
	first := harness.Random(1, size)
	m.Publish("1", first)
	m.RollOut("--version", "1", "--to", "all")
	require.Greater(t, m.DiskUse("a1"), int64(2*size))

	restart(m.Bin)
	m.AwaitLog("a1", "second copy of a payload removed")
	require.Less(t, m.DiskUse("a1"), int64(size*3/2))
	require.True(t, m.Has("a1", string(first)))

	t.Log("the released agent does not write to an edited file, and installs its version again")
	agent.Kill()
	path := m.Path("a1", "artifacts", "app", "versions", "1", "app.bin")
	require.NoError(t, os.WriteFile(path, []byte("edited"), 0))
	restart(released)
	m.RollOut("--version", "1", "--to", "all")
	require.True(t, m.Has("a1", string(first)))
	require.Equal(t, "edited", string(harness.Must(os.ReadFile(path))))

	t.Log("it updates and rolls back from a version that was stored once")
	restart(m.Bin)
	second := harness.Random(2, size)
	m.Publish("2", second)
	m.RollOut("--version", "2", "--to", "all")
	restart(released)
	m.RollOut("--version", "2", "--to", "all")
	verified := func() int { return strings.Count(m.Log("a1"), `"payload verified again"`) }
	before := verified()
	restart(m.Bin)
	m.Eventually("the file is shared again", func() bool { return verified() > before })
	restart(released)
	m.Publish("3", append(second[:size-1:size-1], "changed"...))
	update := m.RollOut("--version", "3", "--to", "all")
	var x harness.Transfer
	m.RunJSON(&x, "commands", update.ID+":a1")
	require.Positive(t, x.Fetched())
	require.Less(t, x.Fetched(), int64(size/8), "a delta")
	m.Finish("rollout", "rollback", update.ID)
	require.True(t, m.Has("a1", string(second)))
}
