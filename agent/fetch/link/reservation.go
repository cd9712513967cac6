package link

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
)

// smallShare is the part of a machine's share, as a divisor, up to which a download begins without a poll.
const smallShare = 8

// Priority says how a download competes for the allowance.
type Priority int

// The priorities.
const (
	Prefetch Priority = iota - 1 // waits once the allowance is low
	Normal
	Urgent // never waits
)

// Download is something to fetch over the link.
type Download struct {
	// Name is the same on all machines that fetch the same thing.
	Name     string
	Priority Priority
	// Missing returns how many bytes the machine still lacks. It must not call the Link.
	Missing func() int64
	// InSite reports whether the machine can get them from a neighbour. It may be nil.
	InSite func(context.Context) bool
	// Imported reports whether another attempt would find the file on a stick, in case LookAgain was missed. It may be nil.
	Imported func(context.Context) bool
}

// OverDataCapError says that a download does not fit into the allowance, or that this is not known yet.
type OverDataCapError struct {
	Download  Download
	reason    string
	undecided bool
}

// Error implements error.
func (e *OverDataCapError) Error() string { return e.reason }

// state is the stage of a Ticket.
type state int

const (
	asking  state = iota // Begin waits for the answer to a poll
	running              // it counts against the allowance
	stopped
	waiting // from Wait; each poll asks again
	due     // it has waited, and the last answer had room for it
)

// Reservation is a download that runs or waits. A nil Ticket stands for one without an allowance.
type Reservation struct {
	link *Link
	of   Download
	key  string
	stop func(*OverDataCapError)

	// Link.mu guards these.
	state     state
	decided   chan struct{} // closed when the state is no longer asking
	sent      bool          // with the last poll
	undecided bool          // the node could not tell whether it fits
	free      bool          // a neighbour has it
	before    int64         // the meter's bytes for downloads when the ticket was made
	made      time.Time
	looked    time.Time // when Run last asked the neighbours
}

// add makes a ticket. The caller holds mu.
func (l *Link) add(d Download, s state) *Reservation {
	sum := sha256.Sum256([]byte(d.Name)) // the name of a private layer is a secret
	t := &Reservation{link: l, of: d, key: hex.EncodeToString(sum[:6]), state: s, decided: make(chan struct{}), before: l.downloaded(), made: time.Now()}
	l.reservations = append(l.reservations, t)
	return t
}

// Begin returns a ticket, which the caller must end, or a *OverDataCapError. It calls stop if the allowance runs out
// before the download is complete.
func (l *Link) Begin(ctx context.Context, d Download, stop func(*OverDataCapError)) (*Reservation, error) {
	if l == nil {
		return nil, nil //nolint:nilnil // see Ticket
	}
	l.watchFree()
	free := l.Limited() && (d.Missing() == 0 || d.InSite != nil && d.InSite(ctx))
	l.mu.Lock()
	t := l.add(d, asking)
	t.stop, t.free = stop, free
	switch {
	case l.DataCap.Limit == 0, free, d.Priority == Urgent:
		t.decide(true)
	case l.offline, t.estimate() <= min(l.DataCap.Share, l.left())/smallShare && d.Priority == Normal:
		t.decideAlone()
		l.save()
	default:
		l.cfg.RequestPoll()
	}
	l.mu.Unlock()
	if err := t.await(ctx); err != nil {
		t.End()
		return nil, err
	}
	l.wake()
	return t, nil
}

func (t *Reservation) await(ctx context.Context) error {
	select {
	case <-t.decided:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	if t.state != running {
		return t.held()
	}
	return nil
}

// Afford returns nil unless the last answer of a node has no room for a download, whatever its priority. It
// reserves nothing: it is for a sum of files, each of which gets a ticket.
func (l *Link) Afford(d Download) *OverDataCapError {
	if !l.Limited() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if meter.Estimate(d.Missing()) > l.left() {
		return l.held(d)
	}
	return nil
}

// left returns the bytes that the site has for new downloads, as far as this machine knows. The caller holds mu.
func (l *Link) left() int64 {
	left := l.DataCap.Left - (l.downloaded() - l.reported)
	for _, t := range l.reservations {
		if t.state == running && !t.free {
			left -= t.estimate()
		}
	}
	return max(0, left)
}

// held says why a download waits. The text has no figure that changes meanwhile, or each poll would carry it.
func (l *Link) held(d Download) *OverDataCapError {
	a, estimate := &l.DataCap, meter.Estimate(d.Missing())
	then := "it continues on " + a.Until.UTC().Format(time.DateOnly) + " if it fits then, or when"
	if estimate > a.Limit {
		then = "it continues when"
	}
	return &OverDataCapError{Download: d, reason: fmt.Sprintf("the data cap of site %s (an allowance of %s a month) has no room for a download of %s: %s %s is raised or a USB stick is imported",
		a.Site, meter.Format(a.Limit), meter.Format(estimate), then, api.SettingSiteMonthlyLimit)}
}

// held says why the ticket was not granted. The caller holds Link.mu.
func (t *Reservation) held() *OverDataCapError {
	if !t.undecided {
		return t.link.held(t.of)
	}
	const reason = "the node cannot tell yet what is left of the site's data cap (its monthly allowance), because it is catching up or this machine is new: " +
		"commands ask again with each poll; repeat anything else in a minute"
	return &OverDataCapError{Download: t.of, reason: reason, undecided: true}
}

// Wait returns a ticket that asks for room with each poll. The caller ends it before it tries the download again.
func (l *Link) Wait(held *OverDataCapError) *Reservation {
	defer l.cfg.RequestPoll()
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.add(held.Download, waiting)
	t.undecided = held.undecided
	return t
}

// Waits returns why a ticket from Wait has to wait, or "".
func (t *Reservation) Waits() string {
	t.link.mu.Lock()
	defer t.link.mu.Unlock()
	if t.state == due || t.free {
		return ""
	}
	return t.held().reason
}

// End gives back what the download has not used.
func (t *Reservation) End() {
	if t == nil {
		return
	}
	l := t.link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reservations = slices.DeleteFunc(l.reservations, func(o *Reservation) bool { return o == t })
	if t.sent || l.hasFreeBytes(slack) {
		l.cfg.RequestPoll()
	}
}

func (t *Reservation) estimate() int64 { return meter.Estimate(t.of.Missing()) }

func (t *Reservation) report() api.LinkDownload {
	d := api.LinkDownload{Key: t.key, Begun: t.state == running, Prefetch: t.of.Priority == Prefetch}
	if !t.free {
		d.Bytes = t.of.Missing()
	}
	return d
}

func (t *Reservation) decide(fits bool) {
	switch t.state {
	case asking:
		if t.state = stopped; fits {
			t.state = running
		}
		close(t.decided)
	case waiting, due:
		if t.state = waiting; fits {
			t.state = due
		}
	case running, stopped:
	}
}

// decideAlone decides by the machine's share.
func (t *Reservation) decideAlone() {
	fits := t.fitsShare()
	if fits && t.state == asking {
		t.link.DataCap.Share -= t.estimate()
	}
	t.undecided = false
	t.decide(fits)
}

func (t *Reservation) fitsShare() bool {
	a := &t.link.DataCap
	return a.Limit == 0 || t.estimate() <= min(a.Share, t.link.left()) && (t.of.Priority != Prefetch || !a.Low)
}
