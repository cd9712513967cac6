package sites

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
)

const (
	// recentDays covers the longest billing period. Older entries leave an account for the history.
	recentDays = 32
	// maxStays bounds the routers that are remembered of one machine.
	maxStays = 32
	// maxCount bounds every count that an agent claims, so that no sum overflows.
	maxCount = 1 << 48
	// files is the purpose of the entries for api.LinkMeter.Files.
	files meter.Purpose = 255
	// firstReason is the purpose of the entries for the first count of api.LinkMeter.NoDelta. The others follow in their
	// order. These entries count files instead of bytes.
	firstReason meter.Purpose = 128
)

// report is what a node last heard from a machine.
type report struct {
	// At is when the report changed, in Unix microseconds. Via is the node that received it.
	At    int64         `json:"at" cbor:"1,keyasint"`
	Via   string        `json:"via" cbor:"2,keyasint"`
	Place place         `json:"place" cbor:"3,keyasint"`
	Meter api.LinkMeter `json:"meter" cbor:"4,keyasint"`
	// Downloads count as begun once they are granted.
	Downloads []api.LinkDownload `json:"downloads,omitempty" cbor:"5,keyasint,omitempty"`
	// Opened is the earliest time at which the machine can have begun to count, in Unix microseconds.
	Opened int64 `json:"opened" cbor:"6,keyasint"`
	// FreeRouters and Oversize are those of api.Link.
	FreeRouters []string `json:"free_routers,omitempty" cbor:"7,keyasint,omitempty"`
	Oversize    int64    `json:"oversize,omitempty" cbor:"8,keyasint,omitempty"`
	// Samples has the oldest first. Unreachable is that of api.Link.
	Samples     []sample `json:"samples,omitempty" cbor:"14,keyasint,omitempty"`
	Unreachable []string `json:"unreachable,omitempty" cbor:"15,keyasint,omitempty"`
	// Form is api.Link.Deltas.
	Form deltaproto.Form `json:"form,omitempty" cbor:"16,keyasint,omitempty"`
	// Former has the oldest first. Stayed is when the machine last polled from its network although a neighbour had left that,
	// in Unix microseconds.
	Former []former `json:"former,omitempty" cbor:"17,keyasint,omitempty"`
	Stayed int64    `json:"stayed,omitempty" cbor:"18,keyasint,omitempty"`
}

func (r *report) time() time.Time { return time.UnixMicro(r.At) }

// placedLike reports whether two reports give a machine and its stays the same place in a layout.
func (r *report) placedLike(o *report) bool {
	return r.Place == o.Place && r.Stayed == o.Stayed && r.counted() == o.counted() && slices.Equal(r.FreeRouters, o.FreeRouters)
}

// counted reports whether the machine has a meter.
func (r *report) counted() bool { return r.Meter.Epoch != 0 }

// account has the traffic of one agent or node. Its entries add up to its last reading, so an
// account that has missed readings is right again after the next one.
type account struct {
	report
	Entries []entry `cbor:"10,keyasint,omitempty"`
	Stays   []stay  `cbor:"11,keyasint"`
	Stay    uint8   `cbor:"12,keyasint"` // the index of the present one
	Arrived int64   `cbor:"13,keyasint"` // when the present stay began, in Unix microseconds

	saved report // as the store has it
	on    uptime
}

// stay is the time that a machine has spent behind one router. Its traffic remains with that site.
type stay struct {
	_      struct{} `cbor:",toarray"`
	Router string
	Site   string // its name at the last poll from there
}

// entry is the traffic of one day.
type entry struct {
	_       struct{} `cbor:",toarray"`
	Day     day
	Stay    uint8
	Purpose meter.Purpose
	Bytes   [2]int64
}

func newAccount(first report) *account {
	return &account{report: report{At: first.Opened}, Stays: []stay{{Router: first.Place.Router}}, Arrived: first.At}
}

// take books the difference between a report and the one before.
func (a *account) take(r report) {
	if a.Opened != 0 && r.Opened > a.Opened { // the agent was revoked, and its name is enrolled again
		a.Entries = slices.DeleteFunc(a.Entries, func(e entry) bool { return e.Day <= dayOf(time.UnixMicro(r.Opened)) })
	}
	before := a.Meter
	if before.Epoch != r.Meter.Epoch {
		before = api.LinkMeter{}
	} else if r.Via != a.Via { // if that node's clock is ahead, the reading is an earlier one
		r.Meter = atLeast(r.Meter, before)
	}
	if r.isFree(a.Place.Router) { // what was counted around the move may have crossed the metered link
		a.moveTo(r.Place.Router, r.At)
	}
	// Downloads are reported at once, and polls rarely. A first reading may go back a long way.
	downloaded := r.time()
	if !a.counted() {
		downloaded = a.time()
	}
	for i, now := range r.Meter.Bytes {
		purpose, since := meter.Purpose(i), a.time()
		if purpose.IsDownload() {
			since = downloaded
		}
		for way := range now {
			a.spread(purpose, way, now[way]-before.Bytes[i][way], since, r.time())
		}
	}
	a.spread(files, meter.Down, r.Meter.Files-before.Files, downloaded, r.time())
	for i, count := range r.Meter.NoDelta.All() {
		a.spread(firstReason+meter.Purpose(i), meter.Down, *count-*before.NoDelta.All()[i], downloaded, r.time())
	}
	a.report = r
	a.moveTo(r.Place.Router, r.At)
}

// atLeast returns m with no count below that of floor.
func atLeast(m, floor api.LinkMeter) api.LinkMeter {
	for purpose := range m.Bytes {
		for way, bytes := range floor.Bytes[purpose] {
			m.Bytes[purpose][way] = max(m.Bytes[purpose][way], min(bytes, maxCount))
		}
	}
	m.Files = max(m.Files, floor.Files)
	for i, count := range m.NoDelta.All() {
		*count = max(*count, *floor.NoDelta.All()[i])
	}
	return m
}

// spread books bytes evenly over the days between two times. It drops the part that is not recent.
func (a *account) spread(purpose meter.Purpose, way int, bytes int64, from, to time.Time) {
	for d, oldest := dayOf(to), dayOf(to)-recentDays; bytes > 0 && d >= oldest; d-- {
		part := bytes
		if from.Before(d.start()) {
			part = int64(float64(bytes) * float64(to.Sub(d.start())) / float64(to.Sub(from)))
		}
		count := &a.entry(d, purpose).Bytes[way]
		*count, bytes, to = min(*count+part, maxCount), bytes-part, d.start()
	}
}

func (a *account) entry(d day, purpose meter.Purpose) *entry {
	i := slices.IndexFunc(a.Entries, func(e entry) bool { return e.Day == d && e.Stay == a.Stay && e.Purpose == purpose })
	if i < 0 {
		i, a.Entries = len(a.Entries), append(a.Entries, entry{Day: d, Stay: a.Stay, Purpose: purpose})
	}
	return &a.Entries[i]
}

// moveTo begins or resumes the stay behind a router.
func (a *account) moveTo(router string, at int64) {
	present := &a.Stays[a.Stay]
	if present.Router == "" {
		present.Router = router
	}
	if router == "" || router == present.Router {
		return
	}
	i := slices.IndexFunc(a.Stays, func(s stay) bool { return s.Router == router })
	if i < 0 {
		i = min(len(a.Stays), maxStays-1)
		a.Stays = append(a.Stays[:i], stay{Router: router})
	}
	a.Stay, a.Arrived = uint8(i), at
}

// upkeep returns the bytes that the machine needs in a day without downloads: as measured in the last
// week, or else usual.
func (a *account) upkeep(usual int64) int64 {
	const days = 7
	week := period{max(dayOf(time.UnixMicro(a.Arrived))+1, dayOf(a.time())-days), dayOf(a.time())}
	if week.from >= week.until {
		return usual
	}
	var sum tally
	sum.addAll(a.Entries, a.Stay, week)
	return (sum.counts.Total() - sum.counts.Downloads()) / int64(week.until-week.from)
}

// tally adds up entries.
type tally struct {
	counts  meter.Counts
	files   int64
	noDelta api.NoDelta
}

func (t *tally) add(e entry) {
	switch {
	case e.Purpose == files:
		t.files += e.Bytes[meter.Down]
	case e.Purpose >= firstReason:
		if reasons := t.noDelta.All(); int(e.Purpose-firstReason) < len(reasons) {
			*reasons[e.Purpose-firstReason] += e.Bytes[meter.Down]
		}
	case int(e.Purpose) < len(t.counts): // a later version may have more
		t.counts[e.Purpose][meter.Down] += e.Bytes[meter.Down]
		t.counts[e.Purpose][meter.Up] += e.Bytes[meter.Up]
	}
}

func (t *tally) addAll(entries []entry, stay uint8, p period) {
	for _, e := range entries {
		if e.Stay == stay && p.has(e.Day) {
			t.add(e)
		}
	}
}

func (t *tally) usage(p period) api.Bill {
	return api.Bill{
		From: p.from.start(), Until: p.until.start(), Traffic: t.counts.Traffic(), Total: t.counts.Total(), Saved: max(0, t.files-t.counts.Downloads()),
		NoDelta: t.noDelta,
	}
}
