package notify

import (
	"bytes"
	"context"
	"io"
	"mime/quotedprintable"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// outbox keeps the subject and the body of each mail.
type outbox []string

func (o *outbox) send(_ context.Context, _ string, _ []string, message []byte) error {
	m, err := mail.ReadMessage(bytes.NewReader(message))
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	*o = append(*o, m.Header.Get("Subject")+"\n"+string(body))
	return err
}

// mailer returns a function that polls a node with some events once, and returns the new mail or "".
func mailer(t *testing.T, pollsAgain bool) func(events ...api.FleetEvent) string {
	t.Helper()
	var sent outbox
	var node *httptest.Server
	n, err := Open(Config{
		Connect:      func() (*api.Client, error) { return &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}, nil },
		Destinations: []Destination{&Mail{via: &sent, to: []string{"root"}}},
		Dir:          t.TempDir(), Severity: api.SeverityWarning, Interval: time.Second, Logger: hclog.NewNullLogger(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	n.relays[0].pollsAgain = pollsAgain
	return func(events ...api.FleetEvent) string {
		t.Helper()
		node = feedOf(events[len(events)-1].Seq, events)
		defer node.Close()
		sent = nil
		require.NoError(t, n.Poll(t.Context()))
		require.LessOrEqual(t, len(sent), 1)
		return strings.Join(sent, "")
	}
}

func partOfIncident(id uint64, severity api.Severity, summary string, machines ...string) api.FleetEvent {
	return api.FleetEvent{
		ID: id, Seq: id, Incident: "one", State: api.EventOpen, Severity: severity, Summary: summary, Advice: "mind " + summary,
		Agents: machines, Count: len(machines),
	}
}

func resolvedAt(seq uint64, e api.FleetEvent) api.FleetEvent {
	e.Seq = seq
	return resolved(e)
}

func TestLaterEventOfAnIncidentGetsNoMailAndIsNotLost(t *testing.T) {
	poll := mailer(t, false)
	halt := partOfIncident(1, api.SeverityCritical, "the halt", "till7")
	halt.Conditions = map[string]api.Condition{"till7": {Code: api.ConditionBroken, Cause: "printer.service is down"}}
	block := partOfIncident(2, api.SeverityCritical, "the block", "till7")
	harm := partOfIncident(3, api.SeverityWarning, "the harm", "till7")
	require.Regexp(t, `(?s)^\[RedFlag\] critical: the halt\n.*till7  broken: printer.service is down`, poll(halt))
	require.Empty(t, poll(halt, block)+poll(halt, block, harm)+poll(halt, block, harm))

	after := []api.FleetEvent{block, resolvedAt(4, halt), resolvedAt(5, harm)}
	mail := poll(after...)
	require.Regexp(t, `(?s)^\[RedFlag\] critical: the block\n.*mind the block.*also: +resolved: the halt.*also: +resolved: the harm`, mail)
	require.Empty(t, poll(after...))
}

func TestResolutionSaysWhatIsLeftOfItsIncident(t *testing.T) {
	poll := mailer(t, false)
	halt := partOfIncident(1, api.SeverityCritical, "the halt", "till7")
	block := partOfIncident(2, api.SeverityCritical, "the block", "till7")
	require.Regexp(t, `(?s)^\[RedFlag\] critical: the halt\n.*also: +critical: the block`, poll(halt, block))
	require.Regexp(t, `(?s)^\[RedFlag\] critical: the block\n.*also: +resolved: the halt`, poll(block, resolvedAt(3, halt)))
	require.Regexp(t, `^\[RedFlag\] resolved: the block\n`, poll(resolvedAt(3, halt), resolvedAt(4, block)))
}

func TestIncidentIsMailedAgainIfItGetsWorse(t *testing.T) {
	poll := mailer(t, false)
	first := partOfIncident(1, api.SeverityWarning, "first", "till7")
	wider := partOfIncident(2, api.SeverityWarning, "wider", "till8")
	graver := partOfIncident(3, api.SeverityCritical, "graver", "till7")
	require.Contains(t, poll(first), "first")
	require.Contains(t, poll(first, wider), "wider")
	require.Contains(t, poll(first, wider, graver), "graver")
}

func TestWarningWaitsForTheRestOfItsIncident(t *testing.T) {
	poll := mailer(t, true)
	silent := partOfIncident(1, api.SeverityWarning, "silent", "till7")
	silent.Secondary = true
	outage := partOfIncident(2, api.SeverityCritical, "outage", "till7", "till8")
	require.Empty(t, poll(silent))
	require.Regexp(t, `(?s)^\[RedFlag\] critical: outage\n.*also: +warning: silent`, poll(silent, outage))

	other := partOfIncident(3, api.SeverityWarning, "other")
	other.Incident = "two"
	require.Empty(t, poll(silent, outage, other)+poll(silent, outage, other))
	require.Contains(t, poll(silent, outage, other), "warning: other")
}

func TestWhichLaterEventOfAnIncidentGetsAMail(t *testing.T) {
	till := []string{"till7"}
	for name, c := range map[string]struct {
		first, later api.EventKind
		machines     []string
		after        time.Duration
		acknowledged bool
		wantsMail    bool
	}{
		"a lost node after its check":  {first: api.EventNodeUnhealthy, later: api.EventNodeLost, wantsMail: true},
		"a second check":               {first: api.EventNodeUnhealthy, later: api.EventNodeUnhealthy, wantsMail: true},
		"a harm after a failure":       {first: api.EventRolloutFailed, later: api.EventRolloutHarmed, machines: till, wantsMail: true},
		"silence after a failure":      {first: api.EventRolloutFailed, later: api.EventAgentsSilent, machines: till, wantsMail: true},
		"silence after a harm":         {first: api.EventRolloutHarmed, later: api.EventAgentsSilent, machines: till},
		"a policy after a halt":        {first: api.EventRolloutHalted, later: api.EventPolicyFailed},
		"a block soon after a halt":    {first: api.EventRolloutHalted, later: api.EventUpdatesBlocked, after: time.Minute},
		"a block long after a halt":    {first: api.EventRolloutHalted, later: api.EventUpdatesBlocked, after: time.Hour, wantsMail: true},
		"a block after a handled halt": {first: api.EventRolloutHalted, later: api.EventUpdatesBlocked, acknowledged: true, wantsMail: true},
	} {
		t.Run(name, func(t *testing.T) {
			poll := mailer(t, false)
			first := partOfIncident(1, api.SeverityCritical, "the first", c.machines...)
			first.Kind = c.first
			first.OpenedAt = time.Now()
			later := partOfIncident(2, api.SeverityCritical, "the later", c.machines...)
			later.Kind = c.later
			later.OpenedAt = first.OpenedAt.Add(c.after)
			later.ChangedAt = later.OpenedAt
			require.Contains(t, poll(first), "the first")
			if c.acknowledged {
				first.State = api.EventAcknowledged
			}
			require.Equal(t, c.wantsMail, strings.Contains(poll(first, later), "the later"))
			require.Empty(t, poll(first, later))
		})
	}
}
