package events

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
)

// start creates a rollout, by default a reboot of all agents.
func (f *fleet) start(r state.CreateRollout, agents ...string) {
	f.t.Helper()
	if r.Kind == "" {
		r.Kind = api.KindReboot
	}
	r.Selector, r.CorrelationID = api.Selector{All: len(agents) == 0, Agents: agents}, strings.Repeat("a", 32)
	f.Must(state.TypeCreateRollout, r)
}

func (f *fleet) reports(rollout, agent string, r api.Report) {
	f.t.Helper()
	r.ID, r.CommandID, r.At = rollout, api.CommandID(rollout, agent), time.Now()
	f.Must(state.TypeLease, state.Lease{AgentID: agent, CommandIDs: []string{r.CommandID}, NodeID: f.ID, Duration: time.Minute})
	f.Must(state.TypeReports, state.Reports{Agents: []state.AgentReports{{AgentID: agent, Reports: []api.Report{r}}}})
}

var (
	success = api.Report{State: api.StateSucceeded}
	failure = api.Report{State: api.StateFailed, Failure: &api.Failure{Class: api.ErrorHealth, Message: "exit 3"}}
)

func TestFailedRolloutIsOpenUntilFixed(t *testing.T) {
	f := newFleet(t, 2)
	f.start(state.CreateRollout{ID: "r1"})
	f.reports("r1", "a0", failure)
	f.tells(0)
	f.reports("r1", "a1", failure)
	f.tells(0, "critical: a0, a1: exit 3 (not repaired yet); rollout r1 (reboot) failed on 2 of 2 machines")

	f.start(state.CreateRollout{ID: "r2", RetryOf: "r1"})
	f.reports("r2", "a0", success)
	f.reports("r2", "a1", failure)
	f.newLeader()
	f.tells(0)
	require.Equal(t, "a1: exit 3 (not repaired yet); rollout r1 (reboot) failed on 1 of 2 machines", Unresolved(f.State())[0].Summary)
	require.Contains(t, Unresolved(f.State())[0].Advice, "rollout retry r2")

	f.start(state.CreateRollout{ID: "r3"}, "a1")
	f.reports("r3", "a1", success)
	f.tells(0, "resolved: a1: exit 3; rollout r1 (reboot) failed on 1 of 2 machines", "info: rollout r3 (reboot) has finished on 1 of 1 agent")
	f.newLeader()
	f.tells(time.Minute)
}

// A rollout does not finish while a machine is off. Its failures must be reported anyway.
func TestFailureBesideAnOfflineAgent(t *testing.T) {
	f := newFleet(t, 2)
	f.start(state.CreateRollout{ID: "r1"})
	f.reports("r1", "a0", failure)
	f.Must(state.TypeSetOffline, state.SetOffline{Rollout: "r1", Agents: encode(f.State(), []string{"a1"})})
	f.tells(0, "critical: a0: exit 3 (not repaired yet); rollout r1 (reboot) failed on 1 of 2 machines")
	f.Must(state.TypeHandleEvent, state.HandleEvent{ID: 1, By: "ops", Resolve: true})
	f.reports("r1", "a1", success)
	f.tells(time.Minute, "resolved: a0: exit 3; rollout r1 (reboot) failed on 1 of 2 machines")
}

func TestHaltedAndFailingRollouts(t *testing.T) {
	f := newFleet(t, 3)
	f.start(state.CreateRollout{ID: "r1", Plan: &api.Plan{MaxFailurePercent: 10}})
	f.start(state.CreateRollout{ID: "r2"})
	f.reports("r1", "a0", failure)
	f.reports("r2", "a0", failure)
	f.tells(2*failingAfter, "critical: a0: exit 3 (not repaired yet); rollout r1 (reboot) has halted in wave 1: it failed on 1 of 1 machine",
		"warning: a0: exit 3 (not repaired yet); rollout r2 (reboot) has failed on 1 of 1 machine so far, and continues")
	f.Must(state.TypeCancelRollout, state.CancelRollout{ID: "r1"})
	f.tells(0, "resolved: a0: exit 3; rollout r1 (reboot) has halted in wave 1: it failed on 1 of 1 machine")
}

func TestSlowDownloadIsNoEvent(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	for done := range int64(6) {
		f.polls["a0"].Progress = []api.Progress{{CommandID: "r1:a0", Transfer: api.Transfer{Done: done + 1}}}
		f.tells(30 * time.Minute)
	}
	require.Regexp(t, `^\[warning: a0: rollout r1 \(reboot\) has been waiting in wave 1 since .* UTC\]$`, f.after(time.Hour))
	f.newLeader()
	f.tells(time.Minute)
}

func TestWaitingForAWindowIsNoEvent(t *testing.T) {
	f := newFleet(t, 1)
	f.start(state.CreateRollout{ID: "r1"})
	for _, code := range []api.WaitCode{waits.Window, waits.Freeze, waits.FetchWindow} {
		f.polls["a0"].Waiting = []api.Waiting{waits.Of("r1:a0", waits.For(code))}
		f.tells(48 * time.Hour)
	}
	f.polls["a0"].Waiting = []api.Waiting{waits.Of("r1:a0", waits.For(waits.Gate))}
	require.Len(t, f.after(24*time.Hour), 1, "the window is open, and the command still waits")
}

func TestOnlyOldSecurityUpdatesAreOverdue(t *testing.T) {
	f := newFleet(t, 2)
	old := f.now.AddDate(0, 0, -8)
	found := findOverdue(f.State(), map[string]time.Time{"a0": old, "a1": f.now.AddDate(0, 0, -6), "gone": old}, f.now)
	require.Len(t, found, 1)
	require.Equal(t, []string{"a0"}, agentIDs(f.State(), decode(found[0].Agents), listedAgents))
	require.Equal(t, old, found[0].Time)
}

func TestWithdrawnVersion(t *testing.T) {
	f := newFleet(t, 2)
	meta := state.Metadata{Version: 1, Bytes: []byte("{}")}
	f.Must(state.TypePublishArtifact, state.PublishArtifact{Targets: meta, Snapshot: meta, Timestamp: meta, Artifact: api.Artifact{
		Name: "app", Version: "2", Length: 1, SHA256: strings.Repeat("a", 64), InfoHash: strings.Repeat("b", 40), PieceLength: 1 << 18, OriginNode: f.ID,
	}})
	f.start(state.CreateRollout{ID: "r1", Kind: api.KindInstall, Artifact: "app", Version: "2"})
	for id, p := range f.polls {
		f.reports("r1", id, success)
		p.Installed = []api.Installed{{Name: "app", Version: "2"}}
	}
	f.tells(threePolls, "info: rollout r1 (install app 2) has finished on 2 of 2 agents")

	f.start(state.CreateRollout{ID: "r2", Kind: api.KindRollback, Artifact: "app", RollbackOf: "r1", Members: encode(f.State(), []string{"a0", "a1"})})
	f.reports("r2", "a0", success)
	f.on("a0")
	f.tells(threePolls) // the rollback is on its way
	f.reports("r2", "a1", failure)
	f.tells(threePolls, "warning: a1: exit 3 (not repaired yet); rollout r2 (rollback app 2) failed on 1 of 2 machines",
		"warning: a1 still has a version that was withdrawn by a rollback")
	f.on("a1")
	f.tells(0, "resolved: a1 still has a version that was withdrawn by a rollback")
}

func TestLaterSetFixesNoUnhealthyMachine(t *testing.T) {
	const failed = "rollout r1 (install patches 1) failed on 1 of 1 machine"
	f := newFleet(t, 1)
	installs := func(set int64, r api.Report, unhealthy string) {
		version := strconv.FormatInt(set, 10)
		meta := state.Metadata{Version: set, Bytes: []byte("{}")}
		f.Must(state.TypePublishArtifact, state.PublishArtifact{Targets: meta, Snapshot: meta, Timestamp: meta, Artifact: api.Artifact{
			Name: api.PatchesArtifact, Version: version, Length: 1, SHA256: strings.Repeat(version, 64), InfoHash: strings.Repeat(version, 40), PieceLength: 1 << 18, OriginNode: f.ID,
		}})
		f.start(state.CreateRollout{ID: "r" + version, Kind: api.KindInstall, Artifact: api.PatchesArtifact, Version: version})
		r.Log = &api.ExecutionLog{Patches: &api.PatchResult{Installed: 1, Versions: &api.PatchVersions{}, Unhealthy: unhealthy}}
		f.reports("r"+version, "a0", r)
	}
	installs(1, failure, "")
	f.tells(0, "critical: a0: exit 3 (still broken, the update is not undone); "+failed)
	installs(2, success, "till.service")
	f.after(0)
	require.True(t, IsUnresolved(f.State(), api.EventRolloutFailed, "r1"))
	installs(3, success, "")
	require.Contains(t, f.after(0), "resolved: a0: exit 3; "+failed)
}
