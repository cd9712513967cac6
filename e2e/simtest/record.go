package simtest

import (
	"maps"
	"slices"
	"time"
)

// Record is what a machine knows about itself. RedFlag has no part in it.
type Record struct {
	Name string
	// Set has the times at which the machine was set up: first, and after each wipe. Starts has those at which
	// its agent started, and Reboots those at which the agent restarted the machine.
	Set, Starts, Reboots []time.Time
	// Off, Cut, Held and Locked say when it had no power, no link, a hold, and a locked package manager.
	Off, Cut, Held, Locked Spans
	// AtSea says when it could reach only its ship.
	AtSea   Spans
	Changes []Change
	// Unplugged says that the machine has no gateway either, and Isolated that a release is the cause.
	Unplugged, Isolated bool
	// Received has the bytes that came from outside the site, by minute.
	Received map[time.Time]int64

	// Running has the version of each bundle, and Packages that of each package. Pinned packages stay as they are.
	Running, Packages map[string]string
	Pinned            []string
	// Crashed is the package whose service Machine.Crash has stopped, and Crashes has the times of such crashes.
	Crashed string
	Crashes []time.Time
	// OS is the machine's release, and Source that of its package source.
	OS, Source OS
	// Edited is when a person last changed its packages.
	Edited time.Time
}

// Change is one install on a machine, or one rollback by command.
type Change struct {
	Release  *Release
	Rollback bool // the change removes Release
	// Packages are those that the install of a patch set has changed, on a machine that then had OS.
	Packages []Package
	OS       OS
	Reboots  bool // one of them asks for a reboot
	// Fault is what the change does to this machine, and Culprit the package that causes it.
	Fault   Fault
	Culprit Package
	// Unhealthy means that an earlier change still did harm at the time Worked.
	Unhealthy bool
	// Resumed means that the change completes a patch set which a power cut has interrupted.
	Resumed bool
	// Ended is when the install has ended or was interrupted, and zero until then.
	Began, Ended time.Time
	// Worked is the first health check that has found no fault of this change, and Checked the last one that was run.
	// Undone is when the agent restored the version before, because the install had failed.
	Worked, Checked, Undone time.Time
}

// Succeeded reports whether the change has passed its health check, and was kept.
func (c *Change) Succeeded() bool { return !c.Worked.IsZero() && c.Undone.IsZero() }

// Span is a period. To is zero while it lasts.
type Span struct{ From, To time.Time }

// Spans are periods in the order of their beginnings.
type Spans []Span

// Touch reports whether a span overlaps the period between two times, inclusive.
func (s Spans) Touch(from, to time.Time) bool {
	return slices.ContainsFunc(s, func(x Span) bool { return !x.From.After(to) && (x.To.IsZero() || x.To.After(from)) })
}

// Has reports whether a span contains a time.
func (s Spans) Has(at time.Time) bool { return s.Touch(at, at) }

// Set begins a span now, or ends the last one.
func (s *Spans) Set(on bool) {
	switch now := time.Now(); {
	case on == s.Has(now):
	case on:
		*s = append(*s, Span{From: now})
	default:
		(*s)[len(*s)-1].To = now
	}
}

// lastUntil begins a span now that ends at a time. It replaces the span that is in force.
func (s *Spans) lastUntil(end time.Time) {
	s.Set(false)
	*s = append(*s, Span{time.Now(), end})
}

// Record returns a copy of the machine's record.
func (m *Machine) Record() *Record {
	m.fleet.mu.Lock()
	defer m.fleet.mu.Unlock()
	r := m.record
	r.Off, r.Cut, r.Held, r.Locked = slices.Clone(r.Off), slices.Clone(r.Cut), slices.Clone(r.Held), slices.Clone(r.Locked)
	r.Changes, r.Received, r.Running, r.Packages = slices.Clone(r.Changes), maps.Clone(r.Received), maps.Clone(r.Running), maps.Clone(r.Packages)
	r.AtSea = slices.Clone(r.AtSea)
	return &r
}

// note calls f with the machine's record.
func (m *Machine) note(f func(*Record)) {
	m.fleet.mu.Lock()
	defer m.fleet.mu.Unlock()
	f(&m.record)
}

// last returns the latest change of an artifact since the machine was set up for which is returns true, or nil.
func (r *Record) last(artifact string, is func(*Change) bool) *Change {
	for i := len(r.Changes) - 1; i >= 0 && r.Changes[i].Began.After(r.Set[len(r.Set)-1]); i-- {
		if c := &r.Changes[i]; c.Release.Artifact == artifact && is(c) {
			return c
		}
	}
	return nil
}

func anyChange(*Change) bool { return true }

func kept(c *Change) bool { return c.Undone.IsZero() }
