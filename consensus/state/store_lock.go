package state

import "sync"

// stateLock is the lock of a Machine. A reader must not take it a second time: that hangs as soon as a writer waits in
// between, which is rare. So in tests readers exclude each other, and the second RLock always hangs.
type stateLock struct{ sync.RWMutex }

// RLock locks the state for reading.
func (l *stateLock) RLock() {
	if exclusiveReads {
		l.Lock()
		return
	}
	l.RWMutex.RLock()
}

// RUnlock undoes one call of RLock.
func (l *stateLock) RUnlock() {
	if exclusiveReads {
		l.Unlock()
		return
	}
	l.RWMutex.RUnlock()
}
