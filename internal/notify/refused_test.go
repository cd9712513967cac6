package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// picky is a destination together with the cluster whose events it gets. Each poll opens the record anew.
type picky struct {
	t       *testing.T
	dir     string
	node    *httptest.Server
	cluster string
	events  []api.FleetEvent
	batch   int
	refuses func(Notice) bool

	attempts int
	got      []Notice
	// before is called at the start of each delivery.
	before func()
}

func newPicky(t *testing.T, batch, events int, refused ...uint64) *picky {
	t.Helper()
	p := &picky{t: t, dir: t.TempDir(), cluster: "c1", batch: batch, before: func() {}}
	p.refuse(refused...)
	for id := range uint64(events) {
		p.events = append(p.events, event(id+1, id+1, api.EventOpen))
	}
	p.node = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		after, _ := strconv.ParseUint(r.FormValue("after"), 10, 64)
		items := slices.DeleteFunc(slices.Clone(p.events), func(e api.FleetEvent) bool {
			return e.Seq <= after || r.FormValue("state") != "" && e.State == api.EventResolved
		})
		json.NewEncoder(w).Encode(api.EventList{Cluster: p.cluster, Seq: p.events[len(p.events)-1].Seq, Items: items})
	}))
	t.Cleanup(p.node.Close)
	return p
}

func (p *picky) refuse(ids ...uint64) {
	p.refuses = func(n Notice) bool { return slices.Contains(ids, n.ID) }
}

// announce moves an event to the end of the feed.
func (p *picky) announce(id uint64, state api.EventState) {
	e := event(id, p.events[len(p.events)-1].Seq+1, state)
	p.events = append(slices.DeleteFunc(p.events, func(old api.FleetEvent) bool { return old.ID == id }), e)
}

func (*picky) Name() string { return "picky" }
func (p *picky) Batch() int { return p.batch }

func (p *picky) Deliver(_ context.Context, notices []Notice) error {
	p.attempts++
	p.before()
	if slices.ContainsFunc(notices, p.refuses) {
		return errors.New("400 Bad Request")
	}
	p.got = append(p.got, notices...)
	return nil
}

// polls returns what the destination accepts in so many polls.
func (p *picky) polls(count int) string {
	p.t.Helper()
	p.got, p.attempts = nil, 0
	for range count {
		n, err := Open(Config{
			Connect: func() (*api.Client, error) {
				return &api.Client{Servers: []string{p.node.URL}, HTTP: p.node.Client()}, nil
			},
			Destinations: []Destination{p}, Dir: p.dir, Severity: api.SeverityWarning, Interval: time.Second, Logger: hclog.NewNullLogger(),
		})
		require.NoError(p.t, err)
		err = n.Poll(p.t.Context())
		rec := n.relays[0].record
		require.True(p.t, err != nil || len(rec.Refused)+rec.Failures == 0, "--once fails while an event waits")
		require.NoError(p.t, n.Close())
	}
	var got []string
	for _, n := range p.got {
		got = append(got, fmt.Sprintf("%d:%s", n.ID, n.State))
	}
	return strings.Join(got, " ")
}

func TestLaterEventsPassRefusedOnes(t *testing.T) {
	for batch, want := range map[int]string{1: "0:open 3:open 0:open 5:open", 500: "1:open 0:open 3:open 0:open 5:open"} {
		p := newPicky(t, batch, 5, 2, 4)
		p.polls(searchEvery - 1)
		require.Equal(t, want, p.polls(1))
		told := p.got[len(p.got)-2]
		require.Equal(t, KindRefused, told.Kind)
		require.Equal(t, "this destination has not accepted event 4 (critical), event 2 (critical)", told.Summary)
		require.Empty(t, p.polls(5))
		require.Equal(t, 5, p.attempts)

		p.announce(2, api.EventResolved)
		p.announce(6, api.EventOpen)
		require.Equal(t, "6:open", p.polls(1), "a refused event does not hold up the others a second time")
		p.refuse(4)
		require.Equal(t, "2:resolved 0:open", p.polls(2), "only the latest version arrives")
		p.refuse()
		require.Equal(t, "4:open 0:resolved", p.polls(3))
		p.announce(4, api.EventResolved)
		require.Equal(t, "4:resolved", p.polls(2))
		require.True(t, p.got[0].Update)
	}
}

// The destination comes back at each possible moment, also in the middle of a poll.
func TestDestinationThatIsDownGetsEverythingInOrder(t *testing.T) {
	for failures := range 3 * searchEvery {
		p := newPicky(t, 1, 3)
		p.refuses = func(Notice) bool { return p.attempts <= failures }
		got := strings.NewReplacer("0:open ", "", " 0:resolved", "").Replace(p.polls(failures + 1))
		require.Equal(t, "1:open 2:open 3:open", got, failures)
		require.Equal(t, p.got[0].ID == 0, p.got[len(p.got)-1].ID == 0, "an alarm is taken back")
	}
	p := newPicky(t, 500, 1000)
	p.refuses = func(Notice) bool { return true }
	require.Empty(t, p.polls(overtakeEvery))
	require.Equal(t, overtakeEvery+overtakeEvery/searchEvery+1, p.attempts)
	p.refuse()
	p.polls(1)
	require.Len(t, p.got, 1000)
	require.True(t, slices.IsSortedFunc(p.got, func(a, b Notice) int { return int(a.ID) - int(b.ID) }))
}

func TestDestinationThatRefusesTheRefusalToo(t *testing.T) {
	p := newPicky(t, 1, 4, 0, 1, 2)
	require.Equal(t, "3:open 4:open", p.polls(2*overtakeEvery))
	p.refuse()
	require.ElementsMatch(t, []string{"1:open", "2:open"}, strings.Fields(p.polls(2)))
}

// A kill leaves the record as it was at the start of some delivery.
func TestKillLosesNoRefusedEvent(t *testing.T) {
	p := newPicky(t, 1, 3, 2)
	file := digest(p.Name()) + ".json"
	records := map[string][]Notice{} // with what the destination had by then
	p.before = func() {
		b, err := os.ReadFile(filepath.Join(p.dir, file))
		require.NoError(t, err)
		records[string(b)] = slices.Clone(p.got)
	}
	p.polls(searchEvery + 1)
	for record, had := range records {
		next := newPicky(t, 1, 3)
		require.NoError(t, os.WriteFile(filepath.Join(next.dir, file), []byte(record), 0o600))
		next.polls(2)
		var ids []uint64
		for _, n := range slices.Concat(had, next.got) {
			if n.ID != 0 {
				ids = append(ids, n.ID)
			}
		}
		require.ElementsMatch(t, []uint64{1, 2, 3}, ids, record)
	}
}

func TestRefusedEventOutlivesItsCluster(t *testing.T) {
	p := newPicky(t, 1, 1)
	p.refuses = func(n Notice) bool { return n.ID == 1 && n.Cluster == "c1" }
	require.Equal(t, "0:open", p.polls(searchEvery))
	p.cluster = "c2"
	require.Equal(t, "0:resolved 1:open 0:open", p.polls(2))
	p.refuse()
	require.Equal(t, "1:resolved 0:resolved", p.polls(2))
	require.Equal(t, "c1", p.got[0].Cluster)
}

func TestRecordOfAnEarlierVersion(t *testing.T) {
	p := newPicky(t, 1, 2)
	const record = `{"destination":"picky","cluster":"c1","start":0,"seq":1,"unresolved":{"1 node_lost ":{"id":1,"seq":1,"kind":"node_lost","state":"open"}}}`
	require.NoError(t, os.WriteFile(filepath.Join(p.dir, digest(p.Name())+".json"), []byte(record), 0o600))
	require.Equal(t, "2:open", p.polls(2))
}

func TestManyRefusedEventsRaiseFewAlarms(t *testing.T) {
	for name, refuses := range map[string]func(Notice) bool{
		"all":         func(n Notice) bool { return n.ID != 0 },
		"all but one": func(n Notice) bool { return n.ID != 0 && n.ID != 100 },
		"every other": func(n Notice) bool { return n.ID%2 == 1 },
	} {
		count := 500
		if name == "every other" {
			count = 40
		}
		p := newPicky(t, 1, count)
		p.refuses = refuses
		p.polls(searchEvery)
		got := len(p.got)
		events := len(slices.DeleteFunc(p.got, func(n Notice) bool { return n.Kind == KindRefused }))
		require.LessOrEqual(t, got-events, maxAlarms+1, name)
		require.Len(t, p.record().Refused, count-events, name)
		require.EqualValues(t, count, p.record().Seq, name)
	}
}

func (p *picky) record() *record {
	p.t.Helper()
	rec := &record{path: filepath.Join(p.dir, digest(p.Name())+".json")}
	require.NoError(p.t, rec.load())
	return rec
}

// The destination refuses two events and then goes down, for some attempts or for the whole poll.
func TestOutageAfterRefusalsSetsNothingAside(t *testing.T) {
	for _, outage := range []int{1, 3, 8, 1000} {
		p := newPicky(t, 1, 10)
		p.refuses = func(n Notice) bool {
			if n.ID == 1 || n.ID == 2 {
				return true
			}
			if len(p.got) >= scanAfter {
				outage--
				return outage >= 0
			}
			return false
		}
		p.polls(searchEvery)
		require.Len(t, p.record().Refused, 2)
		require.Equal(t, outage > 0, p.record().Seq == 2)
	}
}

func TestRefusedEventIsDroppedAWeekAfterItWasResolved(t *testing.T) {
	p := newPicky(t, 1, 1, 1)
	require.Equal(t, "0:open", p.polls(searchEvery))
	p.announce(1, api.EventResolved)
	p.events[0].ResolvedAt = time.Now().Add(time.Hour - dropAfter)
	require.Empty(t, p.polls(2))
	rec := p.record()
	rec.Refused[0].ResolvedAt = time.Now().Add(-time.Hour - dropAfter)
	require.NoError(t, rec.save())
	require.Equal(t, "0:resolved", p.polls(2))
	require.Equal(t, 1, p.attempts)
}

func TestResolutionStuckInTheFeedMakesRoom(t *testing.T) {
	tier.Computes(t)
	p := newPicky(t, 1, maxRefused+2)
	p.refuses = func(n Notice) bool { return n.ID != 0 && n.ID != maxRefused+2 }
	rec := &record{Cluster: p.cluster, Seq: maxRefused, Unresolved: map[string]api.FleetEvent{}, path: filepath.Join(p.dir, digest(p.Name())+".json")}
	for _, e := range p.events[:maxRefused] {
		rec.Refused = append(rec.Refused, Notice{FleetEvent: e, Cluster: p.cluster})
	}
	require.NoError(t, rec.save())
	p.announce(1, api.EventResolved)
	p.events[len(p.events)-1].ResolvedAt = time.Now().Add(-time.Hour - dropAfter)
	require.Contains(t, p.polls(searchEvery), fmt.Sprintf("%d:open", maxRefused+2))
}
