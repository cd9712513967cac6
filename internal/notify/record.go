package notify

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gofrs/flock"

	"redflag/api"
	"redflag/internal/base/durable"
)

const maxRecord = 32 << 20 // bytes

// record says what one destination has received.
type record struct {
	Destination string `json:"destination"`
	Cluster     string `json:"cluster"`
	// Start is the end of the feed at the first poll, and Seq the position up to which the feed has
	// been passed on or put into Refused.
	Start uint64 `json:"start"`
	Seq   uint64 `json:"seq"`
	// Unresolved holds the delivered events whose resolution has not been delivered yet, keyed by keyOf.
	Unresolved map[string]api.FleetEvent `json:"unresolved"`
	// Told says when each of these was last delivered.
	Told map[string]time.Time `json:"told,omitempty"`
	// Month is that of the last summary, or of the first poll.
	Month string `json:"month,omitempty"`
	// Refused holds the events that later ones have passed, each in its latest version, until the destination
	// accepts them. The first is the next to be tried.
	Refused []Notice `json:"refused,omitempty"`
	// Failures is the number of polls in a row that have ended at the same undelivered event.
	Failures int `json:"failures,omitempty"`
	// FailingSince is the time of the first failed poll since the last successful poll.
	FailingSince time.Time `json:"failing_since,omitzero"`
	// BehindSince is when the end of the feed was first found to be before Seq or Start.
	BehindSince time.Time `json:"behind_since,omitzero"`
	// Reminded is when open events were last repeated.
	Reminded time.Time `json:"reminded,omitzero"`
	// NewsSince and RemindersSince are the times since which a standby has waited for its partner to mail these.
	NewsSince      time.Time `json:"news_since,omitzero"`
	RemindersSince time.Time `json:"reminders_since,omitzero"`

	path  string
	lock  *flock.Flock
	saved []byte
}

// keyOf identifies an event. The ID is not enough: a cluster reuses IDs after a restore.
func keyOf(e *api.FleetEvent) string { return fmt.Sprintf("%d %s %s", e.ID, e.Kind, e.Subject) }

// digest returns a short name for a text.
func digest(s string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(s))) }

// openRecord locks and reads the record of a destination.
func openRecord(dir, destination string) (*record, error) {
	base := filepath.Join(dir, digest(destination))
	r := &record{Destination: destination, Unresolved: map[string]api.FleetEvent{}, path: base + ".json", lock: flock.New(base + ".lock")}
	locked, err := false, os.MkdirAll(dir, 0o700)
	if err == nil {
		locked, err = r.lock.TryLock()
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "cannot use the state directory: %v", err).WithHint("choose another one with --state-dir")
	}
	if !locked {
		return nil, api.Errorf(api.CodeConflict, "redflag notify is already running for %s", destination).
			WithHint("name each destination once; for a second cluster, choose another --state-dir")
	}
	if err := r.load(); err != nil {
		return nil, errors.Join(api.Errorf(api.CodeInvalid, "cannot read %s: %v", r.path, err).
			WithHint("delete it: the unresolved events are then passed on again"), r.lock.Unlock())
	}
	return r, nil
}

func (r *record) load() error {
	err := durable.ReadJSON(r.path, maxRecord, r)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && r.Unresolved == nil {
		err = errors.New("the unresolved events are missing")
	}
	if r.Told == nil { // a stored record may have no times
		for _, e := range r.Unresolved {
			r.noteTold(&e)
		}
	}
	return err
}

// note adds a delivered event.
func (r *record) note(e *api.FleetEvent) {
	r.Seq = max(r.Seq, e.Seq)
	if e.State == api.EventResolved {
		delete(r.Unresolved, keyOf(e))
	} else {
		r.Unresolved[keyOf(e)] = *e
	}
}

// noteTold records the time of an event's delivery.
func (r *record) noteTold(e *api.FleetEvent) { r.noteToldAt(e, time.Now()) }

func (r *record) noteToldAt(e *api.FleetEvent, at time.Time) {
	if r.Told == nil {
		r.Told = map[string]time.Time{}
	}
	r.Told[keyOf(e)] = at.UTC()
}

// refusedAt returns the position of an event of the current cluster in Refused, or -1.
func (r *record) refusedAt(e *api.FleetEvent) int {
	return slices.IndexFunc(r.Refused, func(n Notice) bool {
		return n.ID == e.ID && n.Cluster == r.Cluster && keyOf(&n.FleetEvent) == keyOf(e)
	})
}

func (r *record) isRefused(e api.FleetEvent) bool { return r.refusedAt(&e) >= 0 }

// setAside moves the position past undelivered notices, and keeps them in Refused. A notice replaces an
// earlier one of its event, which must never arrive after it.
func (r *record) setAside(notices []Notice) {
	for _, n := range notices {
		r.Seq = max(r.Seq, n.Seq)
		if n.State == api.EventResolved {
			delete(r.Unresolved, keyOf(&n.FleetEvent))
		}
		if i := r.refusedAt(&n.FleetEvent); i >= 0 {
			n.Update = n.Update || r.Refused[i].Update
			r.Refused[i] = n
		} else {
			r.Refused = append(r.Refused, n)
		}
	}
}

// save writes the record durably if it has changed.
func (r *record) save() error {
	maps.DeleteFunc(r.Told, func(key string, _ time.Time) bool {
		_, unresolved := r.Unresolved[key]
		return !unresolved
	})
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil || bytes.Equal(b, r.saved) {
		return err
	}
	if err := durable.WriteFile(r.path, b, 0o600); err != nil {
		return fmt.Errorf("record what was passed on: %w", err)
	}
	r.saved = b
	return nil
}
