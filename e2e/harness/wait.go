package harness

import (
	"strings"
	"time"

	"redflag/internal/testing/testwait"
)

// The pause between two checks of a condition grows from firstPause to longestPause. Most checks
// start a process, so short pauses during a long wait would take CPU time from the code under test.
// A wait of more than longWait doubles its pauses.
const firstPause, longestPause, longWait = 20 * time.Millisecond, 500 * time.Millisecond, 10 * time.Second

// Eventually waits until ok returns true, and fails the test if it does not within testwait.Patience.
func (m *Mesh) Eventually(what string, ok func() bool) {
	m.T.Helper()
	m.Within(testwait.Patience, what, ok)
}

// Within is Eventually with another limit. ok runs in the test's goroutine, so it may fail the test.
func (m *Mesh) Within(limit time.Duration, what string, ok func() bool) {
	m.T.Helper()
	m.poll(firstPause, limit, what, ok)
}

// poll is Within with another first pause.
func (m *Mesh) poll(pause, limit time.Duration, what string, ok func() bool) {
	m.T.Helper()
	began := time.Now()
	for ; !ok(); pause = min(pause*3/2, longestPause) {
		if time.Since(began) > limit {
			m.T.Fatalf("not within %s: %s", limit, what)
		}
		time.Sleep(pause)
		if time.Since(began) > longWait {
			time.Sleep(pause)
		}
	}
}

// AwaitLog waits until a process has logged a text. A process logs an event after others can see its effect.
func (m *Mesh) AwaitLog(id, text string) {
	m.T.Helper()
	m.Eventually(id+" logs "+text, func() bool { return strings.Contains(m.Log(id), text) })
}
