package sites

import (
	"fmt"
	"math"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/net/meter"
	"redflag/node/observed"
	"redflag/node/replica/replicatest"
)

const mb = 1_000_000

func TestPeriods(t *testing.T) {
	for _, c := range []struct {
		today      string
		billingDay int
		want       string
	}{
		{"2031-12-31", 1, "2031-12-01 2032-01-01"},
		{"2031-01-14", 15, "2030-12-15 2031-01-15"},
		{"2031-01-15", 15, "2031-01-15 2031-02-15"},
		{"2031-02-27", 31, "2031-01-31 2031-02-28"},
		{"2032-02-29", 31, "2032-02-29 2032-03-31"},
	} {
		today, err := time.Parse(time.DateOnly, c.today)
		require.NoError(t, err)
		p := periodOf(dayOf(today), c.billingDay)
		require.Equal(t, c.want, p.from.start().Format(time.DateOnly)+" "+p.until.start().Format(time.DateOnly))
	}
}

// books is a node's Sites with a clock that the test moves.
type books struct {
	*Sites
	t       *testing.T
	replica *replicatest.Replica
	records *observed.Store
	now     time.Time
}

var newYear = time.Date(2031, 1, 1, 0, 0, 0, 0, time.UTC)

func newBooks(t *testing.T, agents ...string) *books {
	t.Helper()
	r := replicatest.New(t)
	for _, id := range agents {
		r.Enrol(id)
	}
	b := &books{t: t, replica: r, records: r.Observed(), now: newYear.Add(time.Hour)}
	b.crash()
	return b
}

// crash continues with what is saved.
func (b *books) crash() {
	b.Sites = New(Config{Replica: b.replica.Replica, Current: func() bool { return true }, Clock: func() time.Time { return b.now }, Logger: hclog.NewNullLogger()})
	require.NoError(b.t, b.Open(b.t.Context(), b.records))
}

// poll reports from behind the router of a shop, and returns whether that has caused a record.
func (b *books) poll(id string, shop int, payloads, polls int64) (saved bool) {
	agent, _ := b.replica.State().Agent(id)
	agent.EnrolledAt = newYear
	link := &api.Link{Router: fmt.Sprint("r", shop), Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1}}
	link.Meter.Bytes[meter.Payloads][meter.Down], link.Meter.Bytes[meter.Polls][meter.Up] = payloads, polls
	b.Polled(b.t.Context(), &agent, fmt.Sprintf("192.0.2.%d:4711", shop), link)
	return b.save(b.t.Context(), time.Now())
}

func (b *books) shop(n int) api.SiteDetail {
	st := b.current().sites[fmt.Sprint("192.0.2.", n)]
	d, err := b.withHistory(b.t.Context(), st, api.SiteDetail{Site: b.describe(st, b.now)})
	require.NoError(b.t, err)
	return d
}

func TestIdleMonthsCostFewRecordsAndSurviveCrashes(t *testing.T) {
	b := newBooks(t, "till")
	records := 0
	for i := range int64(100) {
		if b.now = newYear.Add(time.Duration(i+1) * dayLength); i%10 == 5 {
			b.crash()
		}
		if b.poll("till", 1, 0, (i+1)*mb) {
			records++
		}
	}
	require.Equal(t, 15, records, "one a week")
	require.Less(t, len(b.accounts["till"].Entries), 50)
	d := b.shop(1)
	require.Len(t, d.Earlier, 3)
	for i, days := range []int{31, 28, 31} {
		require.InDelta(t, days*mb, d.Earlier[i].Total, 10)
	}
	require.Len(t, d.Days, 11)
	require.InDelta(t, mb, d.Days[4].Total, 10, "also for a day that a crash has lost")
	require.InDelta(t, 30*mb, d.Forecast, 100)
}

func TestTrafficStaysWhereItCrossed(t *testing.T) {
	b := newBooks(t, "till1", "till2", "laptop")
	b.poll("till1", 1, mb, 0)
	b.poll("till2", 2, 2*mb, 0)
	b.poll("laptop", 1, 10*mb, 0)
	b.poll("laptop", 2, 10*mb, 0)
	b.crash()
	b.poll("laptop", 2, 30*mb, 0)
	require.EqualValues(t, 11*mb, b.shop(1).Bill.Total)
	require.EqualValues(t, 22*mb, b.shop(2).Bill.Total)

	b.poll("till1", 3, mb, 0)
	require.EqualValues(t, mb, b.shop(3).Bill.Total, "a new router and address do not begin a new bill")
}

func TestRevocationDropsTheCountsOfAnAgent(t *testing.T) {
	b := newBooks(t, "till", "liar")
	b.poll("till", 1, mb, 0)
	b.poll("liar", 1, 900*mb, 0)
	require.EqualValues(t, 901*mb, b.shop(1).Bill.Total)
	b.replica.Must(state.TypeRevokeAgent, state.RevokeAgent{ID: "liar"})
	require.EqualValues(t, mb, b.shop(1).Bill.Total)

	a := b.accounts["liar"]
	again := a.report
	again.Opened, again.At = b.now.UnixMicro(), again.At+1
	a.take(again)
	require.Empty(t, a.Entries, "they do not return with the name")
}

func TestMeterThatBeginsAgain(t *testing.T) {
	a := newAccount(report{Opened: newYear.UnixMicro()})
	for i, reading := range [][2]int64{{1, 100}, {1, 100}, {1, 90}, {1, 95}, {2, 7}} { // a repeat, a crash, a lost file
		r := report{At: newYear.UnixMicro() + int64(i+1), Meter: api.LinkMeter{Epoch: uint32(reading[0])}}
		r.Meter.Bytes[meter.Images][meter.Down] = reading[1]
		a.take(r)
	}
	require.EqualValues(t, 112, a.Entries[0].Bytes[meter.Down])
}

func TestDataUsageSaysWhyFilesCameWhole(t *testing.T) {
	b := newBooks(t, "till", "kiosk")
	poll := func(id string, m api.LinkMeter) {
		agent, _ := b.replica.State().Agent(id)
		agent.EnrolledAt = newYear
		b.Polled(t.Context(), &agent, "192.0.2.1:4711", &api.Link{Router: "r1", Addrs: []string{"192.168.1.7"}, Meter: m})
		b.save(t.Context(), time.Now())
	}
	poll("till", api.LinkMeter{Epoch: 1, NoDelta: api.NoDelta{NoBase: 2}})
	poll("kiosk", api.LinkMeter{Epoch: 1, NoDelta: api.NoDelta{NoBase: 1}})
	b.crash()
	b.now = b.now.AddDate(0, 0, 1)
	poll("till", api.LinkMeter{}) // a short poll
	poll("till", api.LinkMeter{Epoch: 1, NoDelta: api.NoDelta{NoBase: 2, Compressor: 1}})

	shop := b.shop(1)
	require.Equal(t, api.NoDelta{NoBase: 3, Compressor: 1}, shop.Bill.NoDelta)
	require.Equal(t, api.NoDelta{Compressor: 1}, shop.Days[1].NoDelta)
	require.Zero(t, shop.Bill.Total)
	require.False(t, ValidLink(&api.Link{Meter: api.LinkMeter{NoDelta: api.NoDelta{Failed: -1}}}))
}

func TestWhatFits(t *testing.T) {
	b := balance{limit: 100 * mb, upkeep: 5 * mb, running: map[string]int64{}}
	b.spent.counts[meter.Payloads][meter.Down] = 30 * mb
	require.True(t, b.fits(api.LinkDownload{Bytes: 60 * mb}))
	require.False(t, b.fits(api.LinkDownload{Bytes: 61 * mb}), "its headers would take the reserve")
	require.False(t, b.fits(api.LinkDownload{Bytes: 47 * mb, Prefetch: true}), "prefetches end at 80 %")
	b.begin(api.LinkDownload{Key: "a", Bytes: 40 * mb})
	require.True(t, b.fits(api.LinkDownload{Key: "a", Bytes: 40 * mb}), "neighbours share it")
	require.False(t, b.fits(api.LinkDownload{Key: "b", Bytes: 40 * mb}))
	require.Empty(t, usageWarnings(&api.Site{}, &b))
	b.upkeep = 70 * mb
	require.EqualValues(t, 20*mb, b.reserve())
	require.Contains(t, usageWarnings(&api.Site{}, &b)[0], "poll.idle")
}

func TestGrantIsWithdrawnForThatOfAnotherNode(t *testing.T) {
	b := newBooks(t, "till1", "till2")
	b.poll("till1", 1, 0, 0)
	b.poll("till2", 1, 0, 0)
	st := b.current().sites["192.0.2.1"]
	b.termsOf(st).limit = 30 * mb
	asked := []api.LinkDownload{{Key: "a", Bytes: 20 * mb}}
	require.True(t, b.grant(st, "till1", asked, false))

	other := b.accounts["till2"].report
	other.At, other.Via, other.Downloads = other.At+1, "n2", []api.LinkDownload{{Key: "b", Bytes: 20 * mb, Begun: true}}
	b.take("till2", other)
	b.grant(st, "till1", asked, true)
	require.Empty(t, b.dataCap(st, "till1").Granted)
	require.Equal(t, api.EventAllowanceWaiting, b.dataCapFindings(st, b.now)[0].Kind)

	b.now = b.now.Add(grantLife + time.Second)
	b.grant(st, "till1", asked, false)
	require.Equal(t, []string{"a"}, b.dataCap(st, "till1").Granted, "the other machine is switched off")
}

func TestClaimsAreBounded(t *testing.T) {
	require.True(t, ValidLink(&api.Link{Router: "0a1b2c3d"}))
	for _, l := range []api.Link{
		{Router: "a\x1b[2J"},
		{FreeRouters: []string{""}},
		{Oversize: -1},
		{Addrs: make([]string, meter.MaxAddrs+1)},
		{Meter: api.LinkMeter{Bytes: meter.Counts{{0, -1}}}},
		{Meter: api.LinkMeter{Files: math.MaxInt64}},
		{Downloads: []api.LinkDownload{{Bytes: math.MaxInt64}}},
		{File: api.LinkFile{Size: 1, Crossed: 2}},
		{Unreachable: []string{"no\nID"}},
		{Downloads: make([]api.LinkDownload, meter.MaxDownloads+1)},
	} {
		require.False(t, ValidLink(&l), "%+v", l)
	}
	b := newBooks(t, "laptop")
	for shop := range 2 * maxStays {
		b.poll("laptop", shop+1, 0, int64(shop))
	}
	require.Len(t, b.accounts["laptop"].Stays, maxStays)
}

func TestNodeWithAFastClockTakesNothingBack(t *testing.T) {
	a := newAccount(report{})
	for i, bytes := range []int64{50 * mb, 10 * mb, 51 * mb} {
		a.take(report{At: int64(i + 1), Via: fmt.Sprint("n", i%2), Meter: api.LinkMeter{Epoch: 1, Bytes: meter.Counts{{bytes}}}})
	}
	require.EqualValues(t, 51*mb, a.Entries[0].Bytes[meter.Down])
}

func TestLargeFleetsComeInParts(t *testing.T) {
	var all []api.SiteDetail
	n := news{Reports: map[string]report{}}
	for i := range maxReports + 1 {
		name := fmt.Sprintf("%05d", i)
		all, n.Reports[name] = append(all, api.SiteDetail{Site: api.Site{Name: name}}), report{At: int64(i)}
	}
	last := pageOf(all, pageOf(all, "").Next)
	require.Equal(t, []api.Site{all[maxReports].Site}, last.Items)
	require.Empty(t, last.Next)
	n.shorten()
	require.True(t, n.More)
	require.Len(t, n.Reports, maxReports)
	require.EqualValues(t, maxReports, n.Now, "the time of the one that is left out")
}

func TestNodeSaysWhyItGrantsNothing(t *testing.T) {
	for _, inside := range []bool{false, true} {
		b := newBooks(t, "till")
		b.cfg.Meter, b.cfg.Current = meter.New(nil, func(net.Addr) bool { return inside }), func() bool { return false }
		agent, _ := b.replica.State().Agent("till")
		poll := func(asked ...api.LinkDownload) *api.Allowance {
			return b.Polled(t.Context(), &agent, "192.168.1.7:4711", &api.Link{Router: "r", Addrs: []string{"192.168.1.7"}, Downloads: asked})
		}
		require.Nil(t, poll())
		st, _ := b.siteOf(&agent)
		b.termsOf(st).limit = 30 * mb
		asked := api.LinkDownload{Key: "a", Bytes: mb}
		a := poll(asked)
		require.NotNil(t, a)
		require.Positive(t, a.Share)
		require.Equal(t, inside, a.Standby)
		require.Equal(t, !inside, a.Undecided)
		require.False(t, poll().Undecided, "an idle answer stays the same")
		b.cfg.Current = func() bool { return true }
		require.False(t, poll(asked).Undecided)
	}
}

func TestSiteWarnsThatAVoterIgnoresItsDataCap(t *testing.T) {
	b := newBooks(t, "till")
	b.cfg.Meter = meter.New(nil, func(net.Addr) bool { return true })
	agent, _ := b.replica.State().Agent("till")
	warnings := func() []string {
		b.Polled(t.Context(), &agent, "192.168.1.7:4711", &api.Link{Router: "r", Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1}})
		return b.usages(b.regroup())[0].Warnings
	}
	require.Empty(t, warnings())
	b.set("till", api.SettingSiteMonthlyLimit, "100GB")
	const ofVoter = "the voting node"
	require.Contains(t, fmt.Sprint(warnings()), ofVoter+" "+b.replica.ID)

	node, _ := b.replica.State().Node(b.replica.ID)
	node.NonVoter = true
	b.replica.Must(state.TypePutNode, state.PutNode{Node: node})
	require.NotContains(t, fmt.Sprint(warnings()), ofVoter)
}
