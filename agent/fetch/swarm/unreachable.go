package swarm

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
)

// After a download over the link, an agent tests whether its neighbours accept connections. It tests those that do not
// again with its polls, so that the site's warning ends soon after a firewall is opened.

const (
	// UnreachableFile outlasts the reboot that follows many patch sets. It is in the data directory.
	UnreachableFile    = "unreachable.json"
	maxUnreachableFile = 4 << 10
	// unreachableLife is how long a neighbour is tested after the last download at which it was unreachable.
	unreachableLife = 45 * 24 * time.Hour
	// checkPause is the least time between two tests of all neighbours, and recheckPause before one of the unreachable.
	checkPause   = time.Minute
	recheckPause = 5 * time.Minute
	// relistPause is the least time between two requests to a node for their addresses.
	relistPause  = 24 * time.Hour
	checkTimeout = 3 * time.Second
)

// unreachable has the neighbours that accept no connection. It is safe for concurrent use.
type unreachable struct {
	path string

	mu                 sync.Mutex
	failed             map[string]time.Time // by ID: the last download at which it did not
	checked, rechecked time.Time
}

func (u *unreachable) load(path string) error {
	u.path = path
	err := durable.ReadJSON(path, maxUnreachableFile, &u.failed)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// list returns their IDs, sorted.
func (u *unreachable) list() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.failed, func(_ string, at time.Time) bool { return time.Since(at) > unreachableLife })
	return slices.Sorted(maps.Keys(u.failed))
}

// begin reports whether a pause has passed since last, a field of u, and if so begins the next one.
func (u *unreachable) begin(last *time.Time, pause time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(*last) < pause {
		return false
	}
	*last = time.Now()
	return true
}

// edit lets change edit the neighbours, and saves them if they differ.
func (u *unreachable) edit(change func(failed map[string]time.Time)) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	next := map[string]time.Time{}
	maps.Copy(next, u.failed)
	change(next)
	if maps.Equal(next, u.failed) {
		return nil
	}
	u.failed = next
	return durable.WriteJSON(u.path, next)
}

// checkNeighbours tests some neighbours in the background.
func (s *Swarm) checkNeighbours(ctx context.Context) {
	all := s.site.with(s.inLAN(false))
	if len(all) == 0 || !s.unreachable.begin(&s.unreachable.checked, checkPause) {
		return
	}
	some := all[:min(len(all), meter.MaxUnreachable)]
	go func() {
		reached := s.reach(ctx, some)
		s.editUnreachable(func(failed map[string]time.Time) {
			clear(failed)
			for i, p := range some {
				if !reached[i] {
					failed[p.ID] = time.Now()
				}
			}
		})
	}()
}

// recheckNeighbours tests the unreachable neighbours in the background.
func (s *Swarm) recheckNeighbours(ctx context.Context) {
	ids := s.unreachable.list()
	if len(ids) == 0 || !s.unreachable.begin(&s.unreachable.rechecked, recheckPause) {
		return
	}
	go func() {
		if _, err := s.join(ctx); err != nil { // the next download reports it
			return
		}
		s.search(ctx, relistPause, relistPause)
		some := slices.DeleteFunc(s.site.with(s.inLAN(false)), func(p api.SwarmPeer) bool { return !slices.Contains(ids, p.ID) })
		reached := s.reach(ctx, some)
		s.editUnreachable(func(failed map[string]time.Time) {
			for i, p := range some {
				if reached[i] {
					delete(failed, p.ID)
				}
			}
		})
	}()
}

func (s *Swarm) editUnreachable(change func(failed map[string]time.Time)) {
	if err := s.unreachable.edit(change); err != nil {
		s.cfg.Logger.Debug("unreachable neighbours not saved", telemetry.KeyError, err)
	}
}

// reach reports for each neighbour whether it accepts a connection.
func (s *Swarm) reach(ctx context.Context, neighbours []api.SwarmPeer) []bool {
	accepts := func(addr string) bool {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		conn, err := sockets.Dial(ctx, s.cfg.Sockets, &net.Dialer{}, "tcp", addr)
		if err != nil {
			return false
		}
		_ = conn.Close()
		return true
	}
	reached := make([]bool, len(neighbours))
	var all sync.WaitGroup
	for i, p := range neighbours {
		all.Go(func() { reached[i] = accepts(addrInSite(p)) })
	}
	all.Wait()
	return reached
}
