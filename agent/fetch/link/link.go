// Package link is the agent's side of its site's link: it tells nodes where the machine is and what it has
// sent, and keeps its downloads within the site's allowance.
//
// It must never hold back a poll, a rollback or an urgent command, and never cause traffic while no download
// runs or waits. One that waits costs a request now and then, to learn whether a neighbour has the file.
package link

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
	"redflag/internal/wire/shortpoll"
)

const (
	// File has the router and the allowance, in the data directory.
	File    = "link.json"
	maxFile = 64 << 10
)

// Config configures a Link. Every field is required.
type Config struct {
	DataDir string
	ID      string // of the agent
	Meter   *meter.Meter
	Router  func() lan.Router
	// Metered says whether the link of that router is metered, or nil, and whether that is a guess.
	Metered     func() (metered *bool, guessed bool)
	RequestPoll func()
	// OnMove is called when the machine is behind another router.
	OnMove func()
	// OnRoom is called when a download need no longer wait.
	OnRoom func()
	Logger hclog.Logger
}

// Link is safe for concurrent use. A nil Link has no allowance.
type Link struct {
	cfg     Config
	changed chan struct{} // signalled when Run must look at the tickets again

	locating sync.Mutex // held by locate, so that an older look cannot follow a newer one

	mu sync.Mutex
	known
	saved        known
	unsaved      bool // the last write has failed
	reservations []*Reservation
	reported     int64 // the meter's bytes for downloads in the poll that Allowance answers
	offline      bool  // the last poll has failed
}

// known is what a Link remembers across a restart.
type known struct {
	Router   string        `json:"router,omitempty"`
	Oversize oversize      `json:"oversize,omitzero"`
	Networks networks      `json:"networks,omitzero"`
	DataCap  api.Allowance `json:"allowance,omitzero"` // with Limit 0 for none
	// Standby takes the place of Allowance when a poll fails. It is set while the node that answers holds nothing back.
	// On a free network it is the allowance of the metered one, and takes that place only when the machine leaves.
	Standby api.Allowance `json:"standby,omitzero"`
}

// Open returns the Link as the last process has left it. Run starts it.
func Open(cfg Config) *Link {
	l := &Link{cfg: cfg, changed: make(chan struct{}, 1)}
	if err := durable.ReadJSON(filepath.Join(cfg.DataDir, File), maxFile, &l.known); err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("the monthly data cap is not known until the first poll", telemetry.KeyError, err)
	}
	l.saved, l.reported = l.known, l.downloaded()
	return l
}

// save writes what has changed. The caller holds mu.
func (l *Link) save() {
	same := func(a, b *api.Allowance) bool { return shortpoll.Coarse(a) == shortpoll.Coarse(b) }
	if l.Router == l.saved.Router && l.Oversize == l.saved.Oversize && l.Networks.equal(l.saved.Networks) && same(&l.DataCap, &l.saved.DataCap) && same(&l.Standby, &l.saved.Standby) {
		return
	}
	if err := durable.WriteJSON(filepath.Join(l.cfg.DataDir, File), l.known); err != nil {
		if !l.unsaved { // each poll tries again, and the log may cross the link
			l.cfg.Logger.Warn("data cap not saved", telemetry.KeyError, err)
		}
		l.unsaved = true
		return
	}
	l.saved, l.unsaved = l.known, false
}

func (l *Link) downloaded() int64 { return meter.Counts(l.cfg.Meter.Read().Bytes).Downloads() }

// Current returns what a node has last said about the allowance. Its Limit is 0 if none applies now.
func (l *Link) Current() api.Allowance {
	if l == nil {
		return api.Allowance{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.DataCap
}

// Limited reports whether the site has an allowance.
func (l *Link) Limited() bool { return l.Current().Limit > 0 }

// Report returns the part of the next poll. Answered or Unanswered must follow.
func (l *Link) Report() *api.Link {
	if l == nil {
		return nil
	}
	l.locate()
	out := &api.Link{Addrs: ownAddresses()}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.reservations {
		if t.sent = l.DataCap.Limit > 0 && len(out.Downloads) < meter.MaxDownloads; t.sent {
			out.Downloads = append(out.Downloads, t.report())
		}
	}
	out.Router, out.FreeRouters, out.Meter = l.Router, l.Networks.free(), l.cfg.Meter.Read()
	out.Oversize = l.Oversize.recent()
	return out
}

func ownAddresses() (list []string) {
	for _, n := range lan.Addresses() {
		if len(list) < meter.MaxAddrs {
			list = append(list, n.IP.String())
		}
	}
	return list
}

// Answered takes the answer to the poll with a report, and then decides about the tickets.
func (l *Link) Answered(report *api.Link, answer *api.Allowance) {
	if l == nil {
		return
	}
	if answer == nil {
		answer = &api.Allowance{}
	}
	if l.locate() { // the poll has shown the router
		l.cfg.RequestPoll()
	}
	l.settle(func() {
		l.takeAllowance(report, answer)
		l.offline = false
		for _, t := range l.reservations {
			if unlimited := l.DataCap.Limit == 0; t.sent || unlimited {
				t.undecided = answer.Undecided
				t.decide(unlimited || slices.Contains(answer.Granted, t.key))
			}
		}
	})
}

// takeAllowance records the allowance in the answer to a report. The caller holds mu.
func (l *Link) takeAllowance(report *api.Link, answer *api.Allowance) {
	l.reported = meter.Counts(report.Meter.Bytes).Downloads()
	free, aside := l.isFree(), l.Standby
	if !free && slices.Contains(report.FreeRouters, report.Router) {
		return // the answer is about the free network, which the machine has left meanwhile
	}
	l.DataCap, l.Standby = *answer, api.Allowance{}
	l.DataCap.Granted, l.DataCap.Undecided, l.DataCap.Standby = nil, false, false
	if answer.Standby && l.DataCap.Limit > 0 { // the allowance is set aside until a poll fails
		l.DataCap, l.Standby = api.Allowance{}, l.DataCap
	}
	if free && aside.Limit > 0 && aside.Site != answer.Site { // here the machine is in another site
		l.Standby = aside
	}
}

// Unanswered says that no node has answered. Until one does, the machine keeps to its share.
func (l *Link) Unanswered() {
	if l == nil {
		return
	}
	l.settle(func() {
		l.offline = true
		if l.Standby.Limit > 0 && !l.isFree() {
			l.DataCap, l.Standby = l.Standby, api.Allowance{}
		}
		for _, t := range l.reservations {
			t.decideAlone()
		}
	})
}

// settle runs f, which decides about tickets, with mu held.
func (l *Link) settle(f func()) {
	l.mu.Lock()
	f()
	l.save()
	room := slices.ContainsFunc(l.reservations, func(t *Reservation) bool { return t.state == due })
	l.mu.Unlock()
	if l.wake(); room {
		l.cfg.OnRoom()
	}
}

func (l *Link) wake() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}
