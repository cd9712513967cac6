package advisories

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/mirror"
	"redflag/node/nodes"
	"redflag/node/replica"
)

const (
	// turn is how long a node waits for the node ahead of it to read an update.
	turn = 5 * time.Minute
	// After a failure the pause doubles from firstPause to lastPause.
	firstPause = time.Minute
	lastPause  = 6 * time.Hour
)

// Reader reads the changelogs of pending updates. Every exported field is required.
type Reader struct {
	Advisories *Advisories
	Replica    *replica.Replica
	Nodes      *nodes.Nodes
	Mirror     *mirror.Mirror
	Logger     hclog.Logger

	tries    map[claim]*try
	noted    map[string]time.Time // when each record of keySources was last checked
	settings string               // the settings under which the tries were made
	volume   *rate.Limiter        // bytes fetched
}

// try is the progress of this node with one update.
type try struct {
	done  bool
	next  time.Time
	pause time.Duration
	here  bool // the mirror had the file at the last check
}

// Run reads changelogs until ctx ends.
func (rd *Reader) Run(ctx context.Context) error {
	var all []*update
	var readAt uint64 // the index of the state that all is from
	rd.Replica.Survey(ctx, func() {
		if st := rd.Replica.State(); st.Applied() != readAt {
			readAt = st.Applied()
			all = pending(st)
		}
	}, func(round *backoff.Round) {
		if err := rd.readDue(ctx, all); err != nil && ctx.Err() == nil {
			rd.Logger.Warn("changelogs not stored", telemetry.KeyError, err)
			round.Within(replica.IdleSurveyPause)
		}
		for _, u := range all {
			if t := rd.tries[u.claim()]; t != nil && !t.done && !u.New() {
				round.Within(max(time.Until(t.next), replica.IdleSurveyPause))
			}
		}
	}, rd.Mirror.Changes())
	return nil
}

func (rd *Reader) readDue(ctx context.Context, all []*update) error {
	if err := rd.noteSources(ctx, all); err != nil {
		return err
	}
	due, err := rd.due(ctx, all)
	if err != nil {
		return err
	}
	p, tried := newPass(rd, all, due), map[string]bool{}
	for _, u := range due {
		t := rd.tries[u.claim()]
		if tried[u.id] { // already tried with another size; the mirror briefly remembers a failure
			t.next = time.Now().Add(firstPause / 2)
			continue
		}
		tried[u.id] = true
		t.pause = min(max(firstPause, 2*t.pause), lastPause)
		t.next = time.Now().Add(t.pause)
		if err := rd.read(ctx, u, p.readers[u.format]); err != nil {
			return err
		}
	}
	return nil
}

// due returns the updates that no node has read, and that this node should try now.
func (rd *Reader) due(ctx context.Context, all []*update) (due []*update, err error) {
	before := rd.tries
	if settings := rd.Advisories.settingsOf(rd.Replica.Region); settings != rd.settings {
		before, rd.settings = nil, settings
	}
	rd.tries = map[claim]*try{}
	for _, u := range all {
		t := before[u.claim()]
		if t == nil {
			t = &try{next: time.Now().Add(time.Duration(rd.place(u)) * turn)}
		}
		rd.tries[u.claim()] = t
		arrived := !t.here && rd.Mirror.Complete(u.File())
		t.here = t.here || arrived
		if t.done || u.New() || (time.Now().Before(t.next) && !arrived) {
			continue
		}
		if t.done, err = rd.isRead(ctx, u); err != nil {
			return nil, err
		}
		if !t.done {
			due = append(due, u)
		}
	}
	return due, nil
}

// place returns how many nodes try an update before this node. Nodes in the regions that lack the update
// come first, because they will need the file anyway.
func (rd *Reader) place(u *update) int {
	var first, later []string
	for _, n := range rd.Nodes.AliveByID() {
		fetches := rd.Replica.State().SettingsFor(api.SettingsTarget{Node: n.ID, Region: n.Region}).Bool(api.SettingChangelogs)
		if fetches && slices.Contains(u.regions, n.Region) {
			first = append(first, n.ID)
		} else {
			later = append(later, n.ID)
		}
	}
	return max(0, slices.Index(append(first, later...), rd.Replica.ID))
}
