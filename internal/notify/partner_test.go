package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// pair is a laptop and a server with a notifier each, on a simulated clock.
type pair struct {
	t              *testing.T
	events         []api.FleetEvent
	seq            uint64
	receipts       map[string]*api.MailReceipt
	laptop, server *computer
}

// computer has a notifier, and in its office what that has mailed.
type computer struct {
	*office
	pair     *pair
	name     string
	notifier *Notifier
	off      bool
}

func withPair(t *testing.T, serverMails string, test func(*pair)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := &pair{t: t, seq: 1, receipts: map[string]*api.MailReceipt{}}
		p.laptop = p.start("laptop", "server", "root")
		p.server = p.start("server", "laptop", serverMails)
		p.run(time.Minute)
		test(p)
	})
}

func (p *pair) start(name, partner, to string) *computer {
	c := &computer{office: &office{}, pair: p, name: name}
	var err error
	c.notifier, err = Open(Config{
		Connect: func() (*api.Client, error) {
			return &api.Client{Servers: []string{"http://node.invalid"}, HTTP: &http.Client{Transport: c}}, nil
		},
		Destinations: []Destination{&Mail{via: c.office, to: []string{to}}}, Partner: partner, Standby: name == "server",
		Dir: p.t.TempDir(), Severity: api.SeverityWarning, Interval: time.Minute, Logger: hclog.NewNullLogger(),
	})
	require.NoError(p.t, err)
	p.t.Cleanup(func() { c.notifier.Close() })
	return c
}

func (c *computer) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/events" {
		return c.office.RoundTrip(r)
	}
	if mailed := r.FormValue("mailed"); mailed != "" {
		own := &api.MailReceipt{}
		fmt.Sscanf(mailed, "%d.%d.%d.%s", &own.Start, &own.Seq, &own.Reminded, &own.To)
		c.pair.receipts[c.name] = own
	}
	var after uint64
	fmt.Sscan(r.FormValue("after"), &after)
	list := api.EventList{Cluster: "c1", Seq: c.pair.seq, Partner: c.pair.receipts[r.FormValue("partner")]}
	for _, e := range c.pair.events {
		if e.Seq > after && (r.FormValue("state") == "" || e.State != api.EventResolved) {
			list.Items = append(list.Items, e)
		}
	}
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(list)
	resp := w.Result()
	resp.Request = r
	return resp, err
}

// set gives the only event a state.
func (p *pair) set(state api.EventState) {
	p.seq++
	e := event(1, p.seq, state)
	e.ChangedAt = time.Now()
	p.events = []api.FleetEvent{e}
}

// run polls each minute for d, and returns how many mails about the event each computer has sent.
func (p *pair) run(d time.Duration) string {
	p.laptop.mails = ""
	p.server.mails = ""
	for range d / time.Minute {
		time.Sleep(time.Minute)
		for _, c := range []*computer{p.server, p.laptop} {
			if !c.off {
				_ = c.notifier.Poll(p.t.Context()) // the mails tell
			}
		}
	}
	const mark = "redflag events show 1"
	return fmt.Sprintf("laptop %d, server %d", strings.Count(p.laptop.mails, mark), strings.Count(p.server.mails, mark))
}

// after skips d, and then runs for longer than a standby waits.
func (p *pair) after(d time.Duration) string {
	time.Sleep(d)
	return p.run(3 * standbyWait)
}

const (
	byLaptop = "laptop 1, server 0"
	byServer = "laptop 0, server 1"
	byBoth   = "laptop 1, server 1"
	byNobody = "laptop 0, server 0"
)

func TestPartnersMailEachThingOnce(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.set(api.EventOpen)
		require.Equal(p.t, byLaptop, p.after(0))
		for range 2 {
			require.Equal(p.t, byLaptop, p.after(repeatEvery), "the reminder")
		}
		p.set(api.EventResolved)
		require.Equal(p.t, byLaptop, p.after(0))
		p.after(31 * day)
		require.Contains(p.t, p.laptop.mails, monthly)
		require.Empty(p.t, p.server.mails)
	})
}

func TestLaptopDoesNotRepeatWhatItsStandbyHasMailed(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.laptop.off = true
		p.set(api.EventOpen)
		require.Equal(p.t, byServer, p.after(0))
		require.Equal(p.t, byServer, p.after(repeatEvery), "the reminder")

		p.laptop.off = false
		require.Equal(p.t, byNobody, p.after(day))
		require.Equal(p.t, byLaptop, p.after(6*day), "the next reminder")
		p.set(api.EventResolved)
		require.Equal(p.t, byLaptop, p.after(0))
	})
}

func TestStandbyMailsForALaptopWhoseMailIsRefused(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.laptop.mailError = errors.New("wrong password")
		p.set(api.EventOpen)
		require.Equal(p.t, byServer, p.after(0))
		p.laptop.mailError = nil
		require.Equal(p.t, byNobody, p.after(0))
	})
}

func TestLaptopMailsWhatItsStandbyCouldNot(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.laptop.off = true
		p.server.mailError = errors.New("wrong password")
		p.set(api.EventOpen)
		require.Equal(p.t, byNobody, p.after(0))
		p.laptop.off = false
		require.Equal(p.t, byLaptop, p.after(day))
		p.server.mailError = nil
		require.Equal(p.t, byNobody, p.after(0))
	})
}

func TestOtherRecipientsGetEverything(t *testing.T) {
	withPair(t, "other", func(p *pair) {
		p.set(api.EventOpen)
		require.Equal(p.t, byBoth, p.after(0))
		p.laptop.off = true
		p.set(api.EventResolved)
		require.Equal(p.t, byServer, p.after(0))
		p.laptop.off = false
		require.Equal(p.t, byLaptop, p.after(0))
	})
}

func TestFalseReceiptDoesNotSilenceARunningLaptop(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.server.off = true
		p.receipts["server"].Seq = 1000
		p.set(api.EventOpen)
		require.Equal(p.t, byLaptop, p.after(0))
	})
}

func TestStandbyMailsEverythingWithoutAReceipt(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.laptop.notifier.cfg.Partner = "" // as in 1.1.0
		delete(p.receipts, "laptop")
		p.set(api.EventOpen)
		require.Equal(p.t, byBoth, p.after(0))
	})
}

func TestNewStandbyCoversNoHistory(t *testing.T) {
	withPair(t, "root", func(p *pair) {
		p.laptop.off = true
		p.set(api.EventResolved)
		p.server = p.start("server", "laptop", "root")
		require.Equal(p.t, byNobody, p.after(0))
		p.laptop.off = false
		require.Equal(p.t, byLaptop, p.after(0))
	})
}

func TestFailuresBeforeAndAfterSleepAreNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{}
		n, err := Open(Config{
			Connect:      func() (*api.Client, error) { return nil, errors.New("no network") },
			Destinations: []Destination{&Mail{via: o, to: []string{"root"}}},
			Dir:          t.TempDir(), Severity: api.SeverityWarning, Interval: time.Minute, UnreachableAfter: 5 * time.Minute, Logger: hclog.NewNullLogger(),
		})
		require.NoError(t, err)
		defer n.Close()
		runFor := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			require.NoError(t, n.Run(ctx))
		}
		runFor(2 * time.Minute)
		time.Sleep(3 * day)
		runFor(2 * time.Minute)
		require.Empty(t, o.mails)
		runFor(5 * time.Minute)
		require.Contains(t, o.mails, "cannot be read")
	})
}
