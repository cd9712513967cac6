package harness

import (
	"strings"
	"time"
)

// Patience bounds every wait for something that must happen.
const Patience = 120 * time.Second

// The pause between two checks of a condition is a quarter of the wait so far, within these limits. Most checks
// start a process, so short pauses during a long wait would take CPU time from the code under test.
const shortestPause, longestPause = 50 * time.Millisecond, time.Second

// Eventually waits until ok returns true, and fails the test if it does not within Patience.
func (m *Mesh) Eventually(what string, ok func() bool) {
	m.T.Helper()
	m.Within(Patience, what, ok)
}

// Within is Eventually with another limit. ok runs in the test's goroutine, so it may fail the test.
func (m *Mesh) Within(limit time.Duration, what string, ok func() bool) {
	m.T.Helper()
	for began := time.Now(); !ok(); {
		waited := time.Since(began)
		if waited > limit {
			m.T.Fatalf("not within %s: %s", limit, what)
		}
		time.Sleep(min(max(waited/4, shortestPause), longestPause))
	}
}

// AwaitLog waits until a process has logged a text. A process logs an event after others can see its effect.
func (m *Mesh) AwaitLog(id, text string) {
	m.T.Helper()
	m.Eventually(id+" logs "+text, func() bool { return strings.Contains(m.Log(id), text) })
}
