package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/internal/wire/protocol"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// The tests in this file cover known failures of command queues, with a running node and real
// certificates. Two more of them need a running agent and are in e2e.

// member is an enrolled agent whose polls a test sends itself.
type member struct {
	*running
	id     string
	client *api.Client
}

func (r *running) member(id string) *member {
	r.t.Helper()
	creds, err := r.enrol(id, r.token(agentToken))
	require.NoError(r.t, err)
	return &member{running: r, id: id, client: r.meshClient(creds.NodeClientTLS(pki.ALPNHTTP))}
}

func (m *member) poll(req api.PollRequest) (resp api.PollResponse) {
	m.t.Helper()
	req.Protocol = cmp.Or(req.Protocol, protocol.Current)
	require.NoError(m.t, m.client.Do(m.t.Context(), http.MethodPost, "/v1/agents/"+m.id+"/poll", req, &resp))
	return resp
}

// pollPause keeps a test that polls again and again below the ten polls per second that a node
// allows an agent.
const pollPause = 125 * time.Millisecond

// awaitCommand polls until the agent gets a command.
func (m *member) awaitCommand() {
	m.t.Helper()
	for end := time.Now().Add(testwait.Patience); len(m.poll(api.PollRequest{Activity: api.ActivityIdle}).Commands) == 0; time.Sleep(pollPause) {
		require.True(m.t, time.Now().Before(end), "%s gets no command", m.id)
	}
}

// reports sends one report. It returns the error if the node refuses the report.
func (m *member) reports(id, command string, s api.State) *api.Error {
	m.t.Helper()
	return m.sends(api.Report{ID: id, CommandID: command, State: s, At: time.Now()})
}

func (m *member) sends(r api.Report) *api.Error {
	m.t.Helper()
	resp := m.poll(api.PollRequest{Reports: []api.Report{r}, Held: []string{r.CommandID}})
	if len(resp.Rejected) == 1 {
		require.Equal(m.t, r.ID, resp.Rejected[0].ID)
		return resp.Rejected[0].Error
	}
	require.Equal(m.t, []string{r.ID}, resp.Accepted)
	return nil
}

// order creates a rollout of a kind that needs no artifact.
func (r *running) order(id string, plan api.Plan, agents ...string) api.Rollout {
	r.t.Helper()
	var out api.Rollout
	r.do("/v1/rollouts", api.CreateRolloutRequest{
		ID: id, Kind: api.KindScan, Selector: api.Selector{Agents: agents}, Plan: plan,
	}, &out)
	return out
}

func (r *running) do(path string, in, out any) {
	r.t.Helper()
	require.NoError(r.t, r.operator.Do(r.t.Context(), http.MethodPost, path, in, out))
}

// requests returns a context in which the operator has sent a request to this node, so that the
// node can propose what follows from it.
func (r *running) requests(method, path string, in any) context.Context {
	r.t.Helper()
	b, err := json.Marshal(in)
	require.NoError(r.t, err)
	return replica.WithRequest(r.t.Context(), &replica.Request{SignedRequest: r.operator.Key.Request(method, path, b, time.Now())})
}

// publishes adds an artifact to the replicated state, whose payload no node has.
func (r *running) publishes(a api.Artifact, meta state.Metadata) {
	r.t.Helper()
	r.publishesFor(a, meta, nil)
}

// publishesFor is publishes for some machines only.
func (r *running) publishesFor(a api.Artifact, meta state.Metadata, only *api.TargetFor) {
	r.t.Helper()
	r.publishesAs(a, meta, api.TargetCustom{For: only})
}

// publishesAs is publishes with the For and ApprovedFor of limits.
func (r *running) publishesAs(a api.Artifact, meta state.Metadata, limits api.TargetCustom) {
	r.t.Helper()
	custom, err := json.Marshal(api.TargetCustom{
		Name: a.Name, Version: a.Version, InfoHash: a.InfoHash, PieceLength: a.PieceLength, Coding: a.Coding, For: limits.For, ApprovedFor: limits.ApprovedFor,
	})
	require.NoError(r.t, err)
	r.targets = append(r.targets, fmt.Sprintf(`%q:{"length":%d,"hashes":{"sha256":%q},"custom":%s}`, api.TargetPath(a.Name, a.Version), a.Length, a.SHA256, custom))
	meta.Bytes = fmt.Appendf(nil, `{"signed":{"version":%d,"targets":{%s}}}`, meta.Version, strings.Join(r.targets, ","))
	a.OriginNode = r.node.self.ID
	ctx := r.requests(http.MethodPost, "/v1/artifacts", api.PublishRequest{Name: a.Name, Version: a.Version, Targets: meta.Bytes})
	_, err = r.node.replica.Propose(ctx, state.TypePublishArtifact, state.PublishArtifact{Artifact: a, Targets: meta, Snapshot: meta, Timestamp: meta})
	require.NoError(r.t, err)
}

func (r *running) show(command string) (c api.CommandDetail) {
	r.t.Helper()
	require.NoError(r.t, r.operator.Do(r.t.Context(), http.MethodGet, "/v1/commands/"+command, nil, &c))
	return c
}

// A report with an unknown state is refused. The other reports of the same poll count, and the
// command remains as it was.
func TestReportWithUnknownState(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	r.order("r2", api.Plan{}, "a1")
	require.Len(t, a.poll(api.PollRequest{}).Commands, 2)
	resp := a.poll(api.PollRequest{Reports: []api.Report{
		{ID: "p1", CommandID: "r1:a1", State: "partially_done", At: time.Now()},
		{ID: "p2", CommandID: "r2:a1", State: api.StateSucceeded, At: time.Now()},
	}, Held: []string{"r1:a1"}})
	require.Len(t, resp.Rejected, 1)
	require.Equal(t, "p1", resp.Rejected[0].ID)
	require.Equal(t, api.CodeInvalid, resp.Rejected[0].Error.Code)
	require.Equal(t, []string{"p2"}, resp.Accepted)
	require.Equal(t, api.StateLeased, r.show("r1:a1").State)
	require.Nil(t, a.reports("p3", "r1:a1", api.StateSucceeded))
	require.Equal(t, api.StateSucceeded, r.show("r1:a1").State)
}

// Each report of a poll is truncated to what the cluster keeps, not only the first one.
func TestLongReportsAreTruncated(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	var reports []api.Report
	for _, id := range []string{"r1", "r2"} {
		r.order(id, api.Plan{}, "a1")
		reports = append(reports, api.Report{
			ID: id, CommandID: id + ":a1", State: api.StateSucceeded, At: time.Now(),
			Inventory: &api.Inventory{Sources: make([]string, 66_000)}, Log: &api.ExecutionLog{Steps: make([]api.Step, 1000)},
		})
	}
	require.Len(t, a.poll(api.PollRequest{}).Commands, 2)
	require.Equal(t, []string{"r1", "r2"}, a.poll(api.PollRequest{Reports: reports}).Accepted)
}

// If the response with a command gets lost, the next poll returns the same command again, until
// the agent says that it has it.
func TestCommandIsSentAgainAfterALostResponse(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	lost := a.poll(api.PollRequest{}).Commands
	again := a.poll(api.PollRequest{}).Commands
	require.Len(t, again, 1)
	require.Equal(t, lost[0].ID, again[0].ID)
	require.Equal(t, lost[0].Deadline, again[0].Deadline, "a lost response must not extend the deadline")
	require.Equal(t, 2, again[0].Attempt)
	require.Empty(t, a.poll(api.PollRequest{Held: []string{again[0].ID}}).Commands)
}

// A retry has the kind, agent, gates and windows of the failed command, refers to it, and can
// be retried too. It has neither waves nor their limit of failures.
func TestRetryKeepsConstraints(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	plan := api.Plan{
		Timeout: api.Duration(time.Hour), Gates: api.Gates{LoadPercent: 150}, Waves: []api.Wave{{Agents: 1}}, MaxFailurePercent: 10,
		Windows: []api.Window{{Days: []int{0, 1, 2, 3, 4, 5, 6}, From: 0, To: 24 * 60, Zone: "UTC"}},
	}
	r.order("r1", plan, "a1")
	calm, busy := 10, 400
	require.Empty(t, a.poll(api.PollRequest{Readiness: &api.Readiness{LoadPercent: &busy}}).Commands)
	require.Equal(t, "load: 400 % per CPU, at most 150 % allowed", r.show("r1:a1").Waiting)
	require.Len(t, a.poll(api.PollRequest{Readiness: &api.Readiness{LoadPercent: &calm}}).Commands, 1)

	retry := func(id, of string) error {
		return r.operator.Do(t.Context(), http.MethodPost, "/v1/commands/"+of+"/retry", api.RetryRequest{ID: id}, nil)
	}
	require.Equal(t, api.CodeConflict, api.CodeOf(retry("x", "r1:a1")), "the command has not finished")
	failed := api.Report{ID: "p1", CommandID: "r1:a1", State: api.StateFailed, At: time.Now(), Failure: &api.Failure{Class: api.ErrorUnsupported, Message: "no"}}
	require.Nil(t, a.sends(failed))
	require.NoError(t, retry("r2", "r1:a1"))
	require.NoError(t, retry("r2", "r1:a1"), "a repeated request is harmless")

	again, ok := r.node.replica.State().Rollout("r2")
	require.True(t, ok)
	require.Empty(t, again.Plan.Waves)
	require.Zero(t, again.Plan.MaxFailurePercent)
	c := r.show("r2:a1")
	require.Equal(t, "r1:a1", c.RetryOf)
	require.Equal(t, api.KindScan, c.Kind)
	require.Empty(t, a.poll(api.PollRequest{Readiness: &api.Readiness{LoadPercent: &busy}}).Commands, "the gates still apply")
	got := a.poll(api.PollRequest{Readiness: &api.Readiness{LoadPercent: &calm}}).Commands
	require.Len(t, got, 1)
	require.Equal(t, "r2:a1", got[0].ID)
	require.WithinDuration(t, got[0].LeasedAt.Add(time.Hour), got[0].Deadline, time.Second)
	failed.ID, failed.CommandID = "p2", "r2:a1"
	require.Nil(t, a.sends(failed))
	require.NoError(t, retry("r3", "r2:a1"))
	require.Equal(t, "r2:a1", r.show("r3:a1").RetryOf)
}

// A retry of a rollout repeats it on the agents on which it failed.
func TestRetryOfARollout(t *testing.T) {
	t.Parallel()
	r := start(t)
	a, b := r.member("a1"), r.member("a2")
	r.order("r1", api.Plan{}, "a1", "a2")
	retry := func() (out api.Rollout, err error) {
		return out, r.operator.Do(t.Context(), http.MethodPost, "/v1/rollouts/r1/retry", api.RetryRequest{ID: "r2"}, &out)
	}
	_, err := retry()
	require.Equal(t, api.CodeConflict, api.CodeOf(err), "it has not failed")
	require.Len(t, a.poll(api.PollRequest{}).Commands, 1)
	require.Len(t, b.poll(api.PollRequest{}).Commands, 1)
	require.Nil(t, a.reports("p1", "r1:a1", api.StateSucceeded))
	require.Nil(t, b.reports("p1", "r1:a2", api.StateFailed))
	again, err := retry()
	require.NoError(t, err)
	require.Equal(t, 1, again.Agents)
	require.Empty(t, a.poll(api.PollRequest{}).Commands)
	require.Len(t, b.poll(api.PollRequest{}).Commands, 1)
}

// An agent cannot change a command of another agent.
func TestAgentCannotCompleteAnothersCommand(t *testing.T) {
	t.Parallel()
	r := start(t)
	a, b := r.member("a1"), r.member("a2")
	r.order("r1", api.Plan{}, "a1")
	require.Len(t, a.poll(api.PollRequest{}).Commands, 1)
	before := r.show("r1:a1")
	for _, s := range []api.State{api.StateRunning, api.StateSucceeded, api.StateFailed, api.StateCancelled} {
		require.Equal(t, api.CodeDenied, b.reports("p-"+string(s), "r1:a1", s).Code)
	}
	require.Equal(t, before, r.show("r1:a1"))
	require.Nil(t, a.reports("p1", "r1:a1", api.StateSucceeded))
}

// A result after the deadline is stored beside the command's state, and a success counts for the
// rollout. The agent gets an answer, so that it does not send the report again.
func TestReportAfterDeadline(t *testing.T) {
	t.Parallel()
	r, advance := startWithClock(t)
	a := r.member("a1")
	r.order("r1", api.Plan{Timeout: api.Duration(time.Minute)}, "a1")
	require.Len(t, a.poll(api.PollRequest{}).Commands, 1)
	require.Nil(t, a.reports("p1", "r1:a1", api.StateRunning))
	advance(time.Minute)
	require.Eventually(t, func() bool { return r.show("r1:a1").State == api.StateTimedOut }, testwait.Patience, 50*time.Millisecond)
	ended := r.show("r1:a1")
	require.Equal(t, api.ErrorDeadline, ended.Failure.Class)
	require.Nil(t, a.reports("p2", "r1:a1", api.StateSucceeded))
	require.Equal(t, api.CodeConflict, a.reports("p3", "r1:a1", api.StateRolledBack).Code)
	after := r.show("r1:a1")
	require.Equal(t, api.StateSucceeded, after.Late.State)
	after.Late = nil
	require.Equal(t, ended, after)
	var ro api.Rollout
	require.NoError(t, r.operator.Do(t.Context(), http.MethodGet, "/v1/rollouts/r1", nil, &ro))
	require.Equal(t, api.RolloutDone, ro.State)
	require.Equal(t, map[api.State]int{api.StateSucceeded: 1}, ro.Counts)
}

// Pausing, resuming and aborting a rollout take effect with the next poll.
func TestSteeringARollout(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	r.order("r1", api.Plan{}, "a1")
	r.do("/v1/rollouts/r1/pause", api.ChangeRolloutRequest{Reason: "lunch"}, nil)
	require.Empty(t, a.poll(api.PollRequest{}).Commands)
	require.Equal(t, "the rollout is paused: lunch", r.show("r1:a1").Waiting)
	r.do("/v1/rollouts/r1/resume", api.ChangeRolloutRequest{}, nil)
	require.Len(t, a.poll(api.PollRequest{}).Commands, 1)
	r.do("/v1/rollouts/r1/cancel", nil, nil)
	resp := a.poll(api.PollRequest{Held: []string{"r1:a1"}})
	require.Equal(t, []string{"r1:a1"}, resp.Cancel)
	require.Nil(t, a.reports("p1", "r1:a1", api.StateCancelled))
	require.Empty(t, a.poll(api.PollRequest{}).Cancel)
	require.Equal(t, api.StateCancelled, r.show("r1:a1").State)
	err := r.operator.Do(context.WithoutCancel(t.Context()), http.MethodPost, "/v1/rollouts/r1/rollback", api.RollbackRequest{ID: "b1"}, nil)
	require.Equal(t, api.CodeConflict, api.CodeOf(err), fmt.Sprint(err))
}

// The maintenance windows of a label apply to all machines with that label, for commands that
// change the machine. A new label takes effect immediately.
func TestMaintenanceWindowsOfALabel(t *testing.T) {
	t.Parallel()
	r := start(t)
	a := r.member("a1")
	now := time.Now().UTC()
	closed := fmt.Sprintf("%s 00:00-24:00", []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}[(int(now.Weekday())+3)%7])
	change := func(of string, windows string) error {
		return r.operator.Do(t.Context(), http.MethodPatch, "/v1/settings",
			api.SettingsChange{Layer: layer(t, of), Values: map[api.SettingKey]string{api.SettingWindows: windows}}, nil)
	}
	require.Equal(t, api.CodeInvalid, api.CodeOf(change("label:role=till", "whenever")))
	require.NoError(t, change("label:role=till", closed))
	label := func(req api.LabelRequest) (agent api.Agent) {
		require.NoError(t, r.operator.Do(t.Context(), http.MethodPatch, "/v1/agents/a1/labels", req, &agent))
		return agent
	}
	require.Equal(t, "till", label(api.LabelRequest{Set: map[string]string{"role": "till"}}).Labels["role"])
	r.do("/v1/rollouts", api.CreateRolloutRequest{ID: "r1", Kind: api.KindReboot, Selector: api.Selector{Agents: []string{"a1"}}}, nil)
	require.Empty(t, a.poll(api.PollRequest{}).Commands)
	require.Regexp(t, "^the maintenance window of the agent is closed; not before ", r.show("r1:a1").Waiting)
	r.order("r2", api.Plan{}, "a1") // a scan
	commands := a.poll(api.PollRequest{}).Commands
	require.Len(t, commands, 1)
	require.Equal(t, "r2:a1", commands[0].ID)
	label(api.LabelRequest{Remove: []string{"role"}})
	require.Len(t, a.poll(api.PollRequest{Held: []string{"r2:a1"}}).Commands, 1)
}
