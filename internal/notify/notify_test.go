package notify

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// poller runs one Notifier after another on the same records. It simulates feeds that a real
// cluster rarely produces; the tests with real nodes are in e2e.
type poller struct {
	t   *testing.T
	dir string
}

// feedOf starts a node that has some events, and has applied the log up to seq.
func feedOf(seq uint64, events []api.FleetEvent) *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		list := api.EventList{Cluster: "c1", Seq: seq}
		after, _ := strconv.ParseUint(r.FormValue("after"), 10, 64)
		for _, e := range events {
			if e.Seq > after && (r.FormValue("state") == "" || e.State != api.EventResolved) {
				list.Items = append(list.Items, e)
			}
		}
		if seq == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		json.NewEncoder(w).Encode(list)
	}))
}

// poll returns what a command gets from a node that has these events and has applied the log up to
// seq. With seq 0 the node is unavailable.
func (p poller) poll(seq uint64, events ...api.FleetEvent) string {
	p.t.Helper()
	if runtime.GOOS == "windows" {
		p.t.Skip("the command needs sh")
	}
	node := feedOf(seq, events)
	defer node.Close()
	got := filepath.Join(p.dir, "got")
	require.NoError(p.t, os.WriteFile(got, nil, 0o600))
	n, err := Open(Config{
		Connect:      func() (*api.Client, error) { return &api.Client{Servers: []string{node.URL}, HTTP: node.Client()}, nil },
		Destinations: []Destination{Command(`echo "$REDFLAG_EVENT_ID:$REDFLAG_EVENT_STATE" >> '` + got + `'`)},
		Dir:          p.dir, Severity: api.SeverityWarning, Interval: time.Second, UnreachableAfter: 1, Logger: hclog.NewNullLogger(),
	})
	require.NoError(p.t, err)
	defer n.Close()
	err = n.Poll(p.t.Context())
	require.Equal(p.t, seq == 0, err != nil && !errors.Is(err, errBehind), err)
	b, err := os.ReadFile(got)
	require.NoError(p.t, err)
	return strings.Join(strings.Fields(string(b)), " ")
}

func event(id, seq uint64, state api.EventState) api.FleetEvent {
	return api.FleetEvent{ID: id, Seq: seq, State: state, Kind: api.EventNodeLost, Severity: api.SeverityCritical}
}

func TestFeedsThatGoBack(t *testing.T) {
	p := poller{t, t.TempDir()}
	history, first, second := event(1, 10, api.EventResolved), event(2, 20, api.EventOpen), event(3, 40, api.EventOpen)
	info := api.FleetEvent{ID: 4, Seq: 45, State: api.EventResolved, Severity: api.SeverityInfo}
	require.Equal(t, "2:open", p.poll(25, history, first))
	require.Equal(t, "2:resolved 3:open", p.poll(45, history, event(2, 30, api.EventResolved), second, info))
	require.Equal(t, "0:open", p.poll(25, history, first)+p.poll(25, history, first), "a node that is behind")
	require.Equal(t, "0:resolved", p.poll(45, second))
	require.Equal(t, "2:open 3:resolved", p.poll(1<<40, history, first), "a restored backup")
	require.Empty(t, p.poll(1<<40, history, first))
}

func TestFeedThatStaysBehindIsFollowedAgain(t *testing.T) {
	p, old, fresh := poller{t, t.TempDir()}, event(1, 10, api.EventOpen), event(2, 20, api.EventOpen)
	require.Equal(t, "1:open", p.poll(1000, event(1, 1000, api.EventOpen)))
	require.Equal(t, "0:open", p.poll(20, old, fresh)+p.poll(20, old, fresh))
	files, err := filepath.Glob(filepath.Join(p.dir, "*.json"))
	require.NoError(t, err)
	rec := record{path: files[0]}
	require.NoError(t, rec.load())
	rec.BehindSince = rec.BehindSince.Add(-rewindAfter)
	require.NoError(t, rec.save())
	require.Equal(t, "2:open 0:resolved", p.poll(20, old, fresh))
	require.Equal(t, "2:resolved", p.poll(30, old, event(2, 30, api.EventResolved)))
}

func TestUnreachableClusterIsAnEvent(t *testing.T) {
	p, open := poller{t, t.TempDir()}, event(1, 10, api.EventOpen)
	require.Equal(t, "1:open", p.poll(10, open))
	require.Equal(t, "0:open", p.poll(0)+p.poll(0))
	require.Equal(t, "0:resolved", p.poll(11, open))
}

func TestRecordIsLockedAndChecked(t *testing.T) {
	dir := t.TempDir()
	r, err := openRecord(dir, "mail")
	require.NoError(t, err)
	_, err = openRecord(dir, "mail")
	require.Equal(t, api.CodeConflict, api.CodeOf(err))
	require.NoError(t, r.lock.Unlock())
	require.NoError(t, os.WriteFile(r.path, []byte(`{"unresolved":null}`), 0o600))
	_, err = openRecord(dir, "mail")
	require.ErrorContains(t, err, r.path)
}

func TestBadDestinations(t *testing.T) {
	for _, address := range []string{"", "-oQ/tmp@example.org", "a@example.org\nBcc: b@example.org", "two words"} {
		_, err := NewMail("sh", "", []string{address})
		require.ErrorContains(t, err, "not a mail address", address)
	}
	_, err := NewAlertmanager("localhost:9093")
	require.Equal(t, api.CodeInvalid, api.CodeOf(err))

	login := httptest.NewServer(http.RedirectHandler("/login", http.StatusFound))
	defer login.Close()
	a, err := NewAlertmanager(strings.Replace(login.URL, "//", "//user:secret@", 1))
	require.NoError(t, err)
	err = send(t.Context(), a, []Notice{{}})
	require.ErrorContains(t, err, "status 302")
	require.NotContains(t, err.Error(), "secret")
}

// No text from a node can add a header to a mail, or make a line that is too long for SMTP.
func FuzzMail(f *testing.F) {
	f.Add("x\r\nBcc: other@example.org\n\n.\n")
	f.Add(strings.Repeat("größer ", 400))
	f.Fuzz(func(t *testing.T, text string) {
		b, err := (&Mail{to: []string{"root"}}).compose([]Notice{{FleetEvent: api.FleetEvent{Summary: text, Advice: text}, Cluster: text}})
		require.NoError(t, err)
		message, err := mail.ReadMessage(bytes.NewReader(b))
		require.NoError(t, err)
		require.Len(t, message.Header, 7)
		for line := range bytes.Lines(b) {
			require.Less(t, len(line), 998)
		}
	})
}
