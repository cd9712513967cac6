package fetch

import (
	"maps"
	"sync"
	"time"
)

// skipList has the sources that are left out for neighbourPause after a failure. Its zero value is ready, and safe for
// concurrent use.
type skipList struct {
	mu    sync.Mutex // guards until
	until map[string]time.Time
}

// add begins the pause of a source, and forgets the pauses that have ended.
func (l *skipList) add(source string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until == nil {
		l.until = map[string]time.Time{}
	}
	now := time.Now()
	maps.DeleteFunc(l.until, func(_ string, until time.Time) bool { return now.After(until) })
	l.until[source] = now.Add(neighbourPause)
}

// remove ends the pause of a source.
func (l *skipList) remove(source string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.until, source)
}

// has reports whether a source is left out now.
func (l *skipList) has(source string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.until[source])
}
