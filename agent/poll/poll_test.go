package poll

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/api"
)

func TestRequestCallsNobodyUnderTheLock(t *testing.T) {
	p, calls := testPoller(t), 0
	called := func() {
		require.True(t, p.mu.TryLock(), "Request holds the lock")
		p.mu.Unlock()
		calls++
	}
	store, err := versions.Open(t.TempDir())
	require.NoError(t, err)
	p.cfg.Versions = store
	p.cfg.Signed = func() api.SignedVersions { called(); return api.SignedVersions{} }
	p.cfg.Machine = func() (api.Machine, error) { called(); return api.Machine{}, nil }
	p.cfg.Readiness = func() *api.Readiness { called(); return &api.Readiness{} }
	p.cfg.Swarms = func() []api.SwarmMember { called(); return nil }
	p.lastIndex = 7
	req, _, err := p.Request()
	require.NoError(t, err)
	require.Equal(t, 4, calls)
	require.EqualValues(t, 7, req.LastIndex)
}

func TestInventoryWaitsForAPollOfItsOwn(t *testing.T) {
	reports := []api.Report{{ID: "1"}, {ID: "2"}, {ID: "3", Inventory: &api.Inventory{}}}
	require.Equal(t, reports[:2], splitInventory(reports))
	require.Equal(t, reports[2:], splitInventory(reports[2:]))
	require.Equal(t, reports[:2], splitInventory(reports[:2]))
}

func TestDeadlinesAreMovedToThisMachinesClock(t *testing.T) {
	mine := time.Now()
	theirs := mine.Add(-7 * time.Hour) // the node's clock is slow
	cmds := toLocalClock([]api.Command{{Deadline: theirs.Add(time.Minute)}, {}}, theirs, mine)
	require.WithinDuration(t, mine.Add(time.Minute), cmds[0].Deadline, time.Millisecond)
	require.Zero(t, cmds[1].Deadline)
}
