package link

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
)

// The allowance of a machine with a SIM is meant for the SIM, and not for the Wi-Fi of its depot. But "not metered" is
// also what a system guesses behind a shop's LTE router. So a network is free only for a machine that knows a
// metered one as well, and a guess counts only while the machine has a second link to fall back on.

// networks is what a machine remembers of its routers, the most recent last.
type networks struct {
	Metered   []string `json:"metered,omitempty"`
	Unmetered []string `json:"unmetered,omitempty"`
	// Doubted is since when the present router is free only by a guess that nothing supports.
	Doubted time.Time `json:"doubted,omitzero"`
}

// doubtTime is how long a network stays free without a second link: a SIM may have no signal in a depot.
const doubtTime = 24 * time.Hour

// doubt takes a router from the free ones once the doubt has lasted.
func (n *networks) doubt(router string) {
	switch {
	case !slices.Contains(n.Unmetered, router):
		n.Doubted = time.Time{}
	case n.Doubted.IsZero():
		n.Doubted = time.Now()
	case time.Since(n.Doubted) > doubtTime:
		n.Unmetered = without(n.Unmetered, router)
	}
}

func without(routers []string, router string) []string {
	return slices.DeleteFunc(slices.Clone(routers), func(r string) bool { return r == router })
}

// note records whether the link of a router is metered.
func (n *networks) note(router string, metered bool) {
	to, from := &n.Unmetered, &n.Metered
	if metered {
		to, from = from, to
	}
	*from, *to, n.Doubted = without(*from, router), append(without(*to, router), router), time.Time{}
	*to = (*to)[max(0, len(*to)-meter.MaxFreeRouters):]
}

func (n *networks) equal(o networks) bool {
	return slices.Equal(n.Metered, o.Metered) && slices.Equal(n.Unmetered, o.Unmetered) && n.Doubted.Equal(o.Doubted)
}

// free returns the routers behind which no allowance should apply.
func (n *networks) free() []string {
	if len(n.Metered) == 0 {
		return nil
	}
	return slices.Clone(n.Unmetered)
}

// isFree reports whether the machine is on a free network. The caller holds mu.
func (l *Link) isFree() bool { return slices.Contains(l.Networks.free(), l.Router) }

// locate looks which network the machine is on, and reports whether that is news. A machine forgets its
// router's hardware address after a silence, so the last one counts until another is known.
func (l *Link) locate() bool {
	l.locating.Lock()
	defer l.locating.Unlock()
	router := l.cfg.Router()
	metered, guessed := l.cfg.Metered()
	now := router.Name(l.cfg.ID)
	doubtful := guessed && !*metered && !router.HasSpare
	if l.cfg.Router().Name(l.cfg.ID) != now || doubtful {
		metered = nil // the answer is about another router, or proves nothing
	}
	l.mu.Lock()
	before, wasFree := l.Router, l.isFree()
	if now == "" && wasFree && metered != nil && *metered { // the free router must not stand for this link
		now = lan.Router{None: true}.Name(l.cfg.ID)
	}
	if now != "" {
		if now != before {
			l.Networks.Doubted = time.Time{}
		}
		if l.Router = now; metered != nil {
			l.Networks.note(now, *metered)
		} else if doubtful {
			l.Networks.doubt(now)
		}
	}
	free, moved := l.isFree(), l.Router != before
	if free && !wasFree && l.DataCap.Limit > 0 {
		l.Standby = l.DataCap // for the way back; a node decides whether it applies here
	} else if wasFree && !free {
		l.leaveFree()
	}
	l.mu.Unlock()
	if moved && before != "" {
		l.cfg.Logger.Info("the machine is behind another router", "router", now)
		l.cfg.OnMove()
	}
	return moved || free != wasFree
}

// watchFree notices when the machine leaves a free network, where an allowance waits for that. It reports whether the
// machine was on one.
func (l *Link) watchFree() bool {
	l.mu.Lock()
	free := l.Standby.Limit > 0 && l.isFree()
	report := l.hasFreeBytes(max(slack, l.Standby.Left/reportShare))
	l.mu.Unlock()
	if free && l.locate() || report {
		l.cfg.RequestPoll()
	}
	return free
}

// hasFreeBytes reports whether more than some bytes on a free network are not reported yet. Once the machine has left
// it, a node would bill them for the SIM. The caller holds mu.
func (l *Link) hasFreeBytes(most int64) bool {
	return l.Standby.Limit > 0 && l.isFree() && l.downloaded()-l.reported > most
}

// leaveFree applies the allowance again without waiting for a node, also to the downloads that run. The caller holds mu.
func (l *Link) leaveFree() {
	if l.Standby.Limit > 0 {
		l.DataCap, l.Standby = l.Standby, api.Allowance{}
	}
	for _, t := range l.reservations {
		if t.state != running || t.of.Priority == Urgent {
			continue
		}
		t.state, t.free = stopped, false // it must not compete with itself, and its neighbours are gone
		if t.fitsShare() {
			t.state, l.DataCap.Share = running, l.DataCap.Share-t.estimate()
		} else {
			go t.stop(l.held(t.of))
		}
	}
	l.save()
	l.wake()
}
