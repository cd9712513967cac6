package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

const day = 24 * time.Hour

// office is a cluster and a mailbox without sockets, for a simulated clock, which starts on 1 January.
type office struct {
	t      *testing.T
	dir    string
	events []api.FleetEvent
	// outage and mailError make polls and mails fail.
	outage, mailError error

	mails, checkIn string
}

func (o *office) RoundTrip(r *http.Request) (*http.Response, error) {
	var answer any
	switch r.URL.Path {
	case "/v1/compliance":
		answer = api.Compliance{
			Total:      api.ComplianceGroup{ComplianceCounts: api.ComplianceCounts{Agents: 3}},
			Conditions: []api.ConditionGroup{{Code: api.ConditionUpToDate, Agents: 2}},
		}
	case "/v1/policies":
		answer = []api.PolicyStatus{{Name: "monthly", Silent: true}}
	default:
		o.checkIn += r.URL.Query().Get("notifier")
		after, _ := strconv.ParseUint(r.URL.Query().Get("after"), 10, 64)
		answer = api.EventList{Cluster: "c1", Seq: 100, Items: slices.DeleteFunc(slices.Clone(o.events), func(e api.FleetEvent) bool { return e.Seq <= after })}
	}
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(answer)
	resp := w.Result()
	resp.Request = r
	return resp, err
}

func (o *office) send(_ context.Context, _ string, _ []string, message []byte) error {
	if o.mailError != nil {
		return o.mailError
	}
	_, body, _ := bytes.Cut(message, []byte("\n\n"))
	plain, err := io.ReadAll(quotedprintable.NewReader(bytes.NewReader(body)))
	o.mails += string(plain)
	return err
}

// after returns what a new process mails in a poll after d.
func (o *office) after(d time.Duration) string {
	o.t.Helper()
	time.Sleep(d)
	o.mails = ""
	o.checkIn = ""
	n, err := Open(Config{
		Connect: func() (*api.Client, error) {
			return &api.Client{Servers: []string{"http://node.invalid"}, HTTP: &http.Client{Transport: o}}, o.outage
		},
		Destinations: []Destination{&Mail{via: o, to: []string{"root"}}},
		Dir:          o.dir, Severity: api.SeverityWarning, Interval: time.Second, UnreachableAfter: time.Minute, Logger: hclog.NewNullLogger(),
	})
	require.NoError(o.t, err)
	defer n.Close()
	err = n.Poll(o.t.Context())
	require.Equal(o.t, o.outage != nil || o.mailError != nil, err != nil, err)
	return o.mails
}

func TestOpenCriticalEventsAreRepeatedWeekly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{t: t, dir: t.TempDir()}
		o.events = []api.FleetEvent{event(1, 1, api.EventOpen), event(2, 2, api.EventOpen)}
		o.events[1].Severity = api.SeverityWarning
		require.Contains(t, o.after(0), "warning")
		for range 2 {
			require.Empty(t, o.after(6*day))
			require.Contains(t, o.after(day), "redflag events ack 1")
			require.NotContains(t, o.mails, "warning")
		}
		o.events[0].State = api.EventAcknowledged
		require.Empty(t, o.after(8*day))
	})
}

func TestOutageIsRepeatedWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{t: t, dir: t.TempDir()}
		o.after(0)
		o.outage = api.Errorf(api.CodeUnauthenticated, "the key has expired")
		require.Empty(t, o.after(0))
		require.Contains(t, o.after(time.Hour), "redflag keys renew")
		require.Empty(t, o.after(day))
		o.outage = api.Errorf(api.CodeUnavailable, "no server answers")
		require.Contains(t, o.after(day), "start the nodes")
		require.Contains(t, o.after(40*day), "reminder")
		require.NotContains(t, o.mails, monthly, "nothing is known")
		require.Empty(t, o.checkIn)
	})
}

// monthly is how the summary begins.
const monthly = "monthly summary"

func TestSummaryComesOnceAMonth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{t: t, dir: t.TempDir()}
		o.events = []api.FleetEvent{event(1, 1, api.EventAcknowledged)}
		require.NotContains(t, o.after(0), monthly)
		require.Empty(t, o.after(30*day))
		require.Equal(t, "ok", o.checkIn)

		o.mailError = errors.New("wrong password")
		o.after(day)
		require.Equal(t, "failing", o.checkIn)
		o.mailError = nil
		require.Contains(t, o.after(day), "info: "+monthly+": 2 of 3 machines are up to date; unresolved events: 1")
		require.Regexp(t, "policy monthly: .* overdue\n  event 1, .* acknowledged", o.mails)
		require.Empty(t, o.after(day))
		require.Contains(t, o.after(30*day), monthly)
	})
}
