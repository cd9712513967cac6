package link

import (
	"context"
	"slices"
	"time"
)

// A download can cost more than its price: machines may fail to share it, and a neighbour may be switched off.
// So a machine reports often while its site has little left, and stops when nothing is.
const (
	watchPause = 50 * time.Millisecond
	// freePause is the time between two looks at the network during a download on a free one.
	freePause = time.Second
	// reportShare is the part of what is left, as a divisor, after which a machine polls.
	reportShare = 8
	// slack is how many bytes a download may take from an empty allowance. Even one from a neighbour
	// talks to a node.
	slack = 512 << 10
	// finishShare is the part of the limit, as a divisor, that a download may lack and still finish.
	finishShare = 100
)

// Run watches the downloads of a site with an allowance until ctx ends.
func (l *Link) Run(ctx context.Context) error {
	for {
		var again <-chan time.Time
		if l.lookInSite(ctx); l.enforce() {
			again = time.After(watchPause)
		} else if l.downloads() && l.watchFree() {
			again = time.After(freePause)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.changed:
		case <-again:
		}
	}
}

// downloads reports whether a download runs.
func (l *Link) downloads() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.reservations, func(t *Reservation) bool { return t.state == running })
}

// enforce stops the downloads for which nothing is left, and reports whether any were running.
func (l *Link) enforce() (active bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.DataCap.Limit == 0 || len(l.reservations) == 0 {
		return false
	}
	now := l.downloaded()
	unreported := now - l.reported
	for _, t := range l.reservations {
		if t.state != running || t.of.Priority == Urgent {
			continue
		}
		active = true
		if unreported >= l.DataCap.Left && now-t.before > slack && t.estimate() > l.DataCap.Limit/finishShare {
			t.state, t.of.InSite = stopped, nil // the neighbours have not helped
			go t.stop(l.held(t.of))
		}
	}
	if active && unreported > max(slack, l.DataCap.Left/reportShare) {
		l.cfg.RequestPoll()
	}
	return active
}

// lookInSite ends the waits for what a neighbour has got meanwhile. Each look costs a request to a
// node, so the pauses double.
func (l *Link) lookInSite(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.reservations {
		if t.state != waiting || t.of.InSite == nil || time.Since(t.looked) <= t.looked.Sub(t.made) {
			continue
		}
		t.looked = time.Now()
		of := t.of
		go func() {
			if of.InSite(ctx) || of.Imported != nil && of.Imported(ctx) {
				l.settle(func() { t.free, t.state = true, due })
			}
		}()
	}
}

// LookAgain ends all waits, because the site has got files in another way. A download that still does not fit waits again.
func (l *Link) LookAgain() {
	if l == nil {
		return
	}
	l.settle(func() {
		for _, t := range l.reservations {
			if t.state == waiting {
				t.free, t.state = true, due
			}
		}
	})
}
