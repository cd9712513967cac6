package gossip

import (
	"net"
	"sync"

	"github.com/hashicorp/memberlist"
)

// lazyList starts memberlist at the first contact with another node. Its timers fire six times a second and cannot
// be stopped, and the only node of a cluster has nobody to gossip with. It is safe for concurrent use.
type lazyList struct {
	conf       *memberlist.Config
	configured chan struct{} // closed once conf is complete

	mu      sync.Mutex
	list    *memberlist.Memberlist // nil until it has started
	stopped bool
}

// get returns the list, and starts it if necessary.
func (l *lazyList) get() (_ *memberlist.Memberlist, err error) {
	<-l.configured
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return nil, net.ErrClosed
	}
	if l.list == nil {
		l.list, err = memberlist.Create(l.conf)
	}
	return l.list, err
}

// running returns the list, or nil if it has not started.
func (l *lazyList) running() *memberlist.Memberlist {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list
}

// shutdown stops the list and its transport. It may be called again.
func (l *lazyList) shutdown() error {
	l.mu.Lock()
	l.stopped = true
	l.mu.Unlock() // the transport waits for callers of get
	if list := l.running(); list != nil {
		return list.Shutdown()
	}
	return l.conf.Transport.Shutdown()
}
