package poll

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/link"
	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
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

func TestEarlierNodeErasesNoAllowance(t *testing.T) {
	l := link.Open(link.Config{
		DataDir: t.TempDir(), Meter: meter.New(nil, nil), Logger: hclog.NewNullLogger(),
		Router: func() lan.Router { return lan.Router{} }, Metered: func() (*bool, bool) { return nil, false },
	})
	p, req := New(Config{Link: l}), &api.PollRequest{Link: l.Report()}
	p.takeDataCap(req, &api.PollResponse{Allowance: &api.Allowance{Limit: 100, Share: 10}})
	for range 2 {
		p.takeDataCap(req, &api.PollResponse{})
		require.False(t, l.Limited(), "that node would grant nothing")
	}
	l.Unanswered()
	require.EqualValues(t, 10, l.Current().Share)

	p.takeDataCap(req, &api.PollResponse{})
	p.takeDataCap(req, &api.PollResponse{Repeat: "a1"})
	l.Unanswered()
	require.False(t, l.Limited(), "the operator has removed the limit")
}
