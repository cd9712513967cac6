package missing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/wire/bringproto"
	"redflag/internal/wire/waits"
)

const (
	// waiterLife is how long a machine counts as waiting after it has last asked for a file.
	waiterLife = time.Hour
	// askingTime is how long after such a request the machine's commands name the file as the reason for their wait.
	askingTime = 2 * time.Minute
	// repeatTime is the longest time between two requests for a file that a machine is fetching.
	repeatTime = 30 * time.Second
	// stuckTime is how long a machine must ask for a lost file without progress before it is clear that it gets the file from
	// nowhere else.
	stuckTime = 5 * time.Second
	// restoreTime is how long after a restore machines wait for a file even if they may get it from its source.
	restoreTime = 24 * time.Hour
	// maxName limits the name of a file in an event, in bytes.
	maxName = 300
)

// waiter is the last request of a machine for a file that this node lacks.
type waiter struct {
	key  string
	left int64 // the bytes of a payload that it lacks
	last time.Time
	// refused is since when it has asked although the file is lost, and without progress; zero before.
	refused time.Time
}

// asked notes the request of a machine for a file of the board. Of several files that it keeps asking for, the first counts.
func (b *board) asked(agent string, w *wanted, left int64, now time.Time) {
	m := b.waiters[agent]
	if m != nil && m.key != w.key() && now.Sub(m.last) < repeatTime {
		return
	}
	if m == nil || m.key != w.key() || m.left != left {
		m = &waiter{key: w.key(), left: left}
		b.waiters[agent] = m
	}
	m.last = now
	if b.lost(w, now) {
		m.refused = cmp.Or(m.refused, now)
	}
}

// stuck reports whether a machine needs a lost file. If only this node cannot reach the source, the machine gets the
// file from there, and does not ask again. It may also get a payload from a neighbour whose agent is too old to offer it.
func (b *board) stuck(m *waiter, now time.Time) bool {
	w := b.files[m.key]
	if w == nil || m.refused.IsZero() || !b.lost(w, now) {
		return false
	}
	return (w.gone && w.InfoHash == "") || m.last.Sub(m.refused) >= stuckTime
}

// awaitedAndLost returns the lost files that machines need, sorted by key.
func (b *board) awaitedAndLost(now time.Time) []*wanted {
	keys := map[string]bool{}
	for _, m := range b.waiters {
		if b.stuck(m, now) {
			keys[m.key] = true
		}
	}
	var files []*wanted
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		files = append(files, b.files[key])
	}
	return files
}

// Announced notes that a machine lacks left bytes of the payload with an info hash.
func (s *Search) Announced(agent, infoHash string, left int64) {
	if !s.busy.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.board.files[bringproto.Key(infoHash)]
	switch {
	case w == nil, w.InfoHash != infoHash:
	case left > 0:
		s.board.asked(agent, w, left, time.Now())
	default:
		delete(s.board.waiters, agent)
	}
}

// Asked notes that a machine asks for content that this node cannot fetch. coming says that the machine should wait, because
// another machine has the content, or may have it. lost says what to do if it is certain that nobody has it.
func (s *Search) Asked(agent, sha256 string) (coming bool, lost string) {
	if !s.busy.Load() {
		return false, ""
	}
	restore := s.cfg.Replica.State().LastRestore()
	restored := restore.Event != 0 && time.Since(restore.At) < restoreTime
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := s.board, time.Now()
	w := b.files[bringproto.Key(sha256)]
	if w == nil || w.SHA256 != sha256 {
		return false, ""
	}
	b.asked(agent, w, 0, now)
	return b.prospect(w, restored, now)
}

// prospect returns the answer of Asked for a file. restored says that the cluster was restored within restoreTime.
func (b *board) prospect(w *wanted, restored bool, now time.Time) (coming bool, lost string) {
	switch {
	case w.elsewhere == atNode:
		return false, ""
	case b.blockedAt(w) != "" && !w.gone: // the machine may get it from its source
		return false, ""
	case b.lost(w, now):
		return false, w.lostReason()
	}
	mayBeOffered := b.young(w, now) && (w.gone || restored)
	return b.offered(w) || mayBeOffered, ""
}

// Served notes that a machine no longer needs the file for which it has asked.
func (s *Search) Served(agent string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.board.waiters, agent)
}

// Awaited returns the file for which a machine has asked last, if that is missing.
func (s *Search) Awaited(agent string) (_ File, ok bool) {
	if !s.busy.Load() {
		return File{}, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.board.waiters[agent]; m != nil && s.board.files[m.key] != nil {
		return s.board.files[m.key].File, true
	}
	return File{}, false
}

// WaitOf returns why a machine waits for the file of Awaited, or the zero api.Wait if it does not.
func (s *Search) WaitOf(agent string) api.Wait {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := s.board, time.Now()
	m := b.waiters[agent]
	if m == nil || b.files[m.key] == nil || now.Sub(m.last) > askingTime {
		return api.Wait{}
	}
	w := b.files[m.key]
	lack := fmt.Sprintf("no running node has %s of %s %s", w.Name, w.Artifact, w.Version)
	switch {
	case b.stuck(m, now):
		return waits.Because(waits.Missing, w.lostReason())
	case !b.offered(w):
		return api.Wait{}
	case b.blockedAt(w) != "":
		return waits.Because(waits.Missing, fmt.Sprintf("%s; a machine has it, but node %s cannot keep it: see redflag logs --node %[2]s", lack, b.blockedAt(w)))
	}
	return waits.Because(waits.Bringing, lack+"; a machine that has it brings it back")
}

// Findings returns one finding for each version with a lost file that a machine needs.
func (s *Search) Findings() (found []state.Finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.board.awaitedAndLost(time.Now()) {
		f := state.Finding{Severity: api.SeverityCritical, Part: text.Head(w.Name, maxName)}
		f.EventKey = state.EventKey{Kind: api.EventFileMissing, Subject: api.TargetPath(w.Artifact, w.Version)}
		if w.Restricted() {
			f.Action = api.KindPrefetchImage
		}
		if !slices.ContainsFunc(found, func(other state.Finding) bool { return other.EventKey == f.EventKey }) {
			found = append(found, f)
		}
	}
	return found
}
