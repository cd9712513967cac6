package packages

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/agent/host/system"
	"redflag/agent/packages/lists"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
)

const (
	// freshLists is the age up to which the machine's lists need no help. It covers the two days of dnf's timer.
	freshLists = 60 * time.Hour
	// unusedLists is how long the agent keeps lists that it has not needed.
	unusedLists = 14 * 24 * time.Hour
	// RefreshPause is the shortest time between two scheduled refreshes. It lets each daily scan have one.
	RefreshPause = 20 * time.Hour
	// refreshTime limits a refresh. The agent keeps what has arrived for the next one.
	refreshTime = 30 * time.Minute
	// clockStep is how far the time of a file may lag behind the clock.
	clockStep = time.Second
	// fileRefreshed has the time at which the last refresh began.
	fileRefreshed = "refreshed"
)

// thrifty is a package manager whose lists come as deltas.
type thrifty interface {
	// TimerOff reports whether its own refresh is switched off.
	TimerOff(ctx context.Context) bool
}

// HasListDeltas reports whether the lists of all of the machine's sources can come as deltas.
func (m *Machine) HasListDeltas(ctx context.Context, origins api.Origins) bool {
	manager := m.Manager()
	if manager == nil {
		return false
	}
	if _, ok := manager.Fetcher.(thrifty); !ok {
		return false
	}
	sources, err := manager.Lists(ctx)
	return err == nil && !slices.ContainsFunc(sources, func(s lists.Source) bool { return !allowed(s, origins) })
}

// Refresh says how to refresh the agent's lists.
type Refresh struct {
	// Binary is the path of redflag, and Socket that of the agent.
	Binary, Socket string
	Origins        api.Origins
	// Pause is the least time between two refreshes.
	Pause time.Duration
	// Eager says not to rely on the machine's own refresh.
	Eager bool
}

// KeepListsIn lets the machine keep package lists of its own in dir. Call it before any other method.
func (m *Machine) KeepListsIn(dir string) {
	m.own = Of(&system.System{Root: m.Root, Apt: m.Apt, Dpkg: m.Dpkg, Dnf: m.Dnf, ListsDir: dir})
	m.AgentLists, m.refreshing = dir, make(chan struct{}, 1)
}

// Refresh fetches the agent's own lists if those of the machine are old, missing, failing or left to the agent, and the last refresh is
// longer ago than the pause, or has failed. It does so only if the agent may change the system, and the nodes may fetch from one of the sources:
// else each machine would pay for a copy.
func (m *Machine) Refresh(ctx context.Context, how Refresh) error {
	manager := m.Manager()
	if m.own == nil || manager == nil {
		return nil
	}
	select {
	case m.refreshing <- struct{}{}:
		defer func() { <-m.refreshing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	sources, _ := manager.Lists(ctx) // the scan reports an error
	last, fresh := m.lastRefresh(), freshLists
	if timer, ok := manager.Fetcher.(thrifty); how.Eager || ok && timer.TimerOff(ctx) {
		fresh = 0
	}
	failed := m.readErrors()
	needsHelp := func(s lists.Source) bool {
		return s.Missed || failed.of(s) != "" || time.Since(s.Checked) > max(fresh, how.Pause)
	}
	if !slices.ContainsFunc(sources, needsHelp) {
		if time.Since(last) > unusedLists {
			return os.RemoveAll(m.AgentLists)
		}
		return nil
	}
	if time.Since(last) < m.readMissed().pause(last, how.Pause) || !m.mayChange() ||
		!slices.ContainsFunc(sources, func(s lists.Source) bool { return allowed(s, how.Origins) }) {
		return nil
	}
	return m.fetchLists(ctx, how.Binary, how.Socket, sources)
}

// fetchLists refreshes the agent's own lists. Each source counts as missed until its lists show that it has answered:
// package managers only warn of a source that does not, and the agent may be stopped meanwhile.
func (m *Machine) fetchLists(ctx context.Context, binary, socket string, sources []lists.Source) error {
	if err := os.MkdirAll(m.AgentLists, 0o700); err != nil {
		return err
	}
	defer m.holdCache()()
	began := time.Now()
	open := m.readMissed().all(sources, began)
	if err := errors.Join(m.writeMissed(open), m.setLastRefresh(began)); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, refreshTime)
	defer cancel()
	err := m.own.Manager().Refresh(limited, binary, socket)
	for _, s := range m.ownLists(ctx) {
		if s.Checked.After(began.Add(-clockStep)) {
			delete(open, s.Name)
		}
	}
	err = secreturl.Error(err)
	noted := errors.Join(m.writeMissed(open), m.noteHeld(err, sources, open, began))
	if ctx.Err() != nil { // no source is at fault
		return errors.Join(err, noted)
	}
	return errors.Join(err, noted, m.noteErrors(err, sources, open))
}

// ownLists describes the agent's own lists, if it has any.
func (m *Machine) ownLists(ctx context.Context) []lists.Source {
	if _, err := os.Stat(m.AgentLists); err != nil || m.own == nil {
		return nil
	}
	all, _ := m.own.Manager().Lists(ctx) // lists that cannot be read are not used
	return all
}

func (m *Machine) setLastRefresh(at time.Time) error {
	path := filepath.Join(m.AgentLists, fileRefreshed)
	if err := durable.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	return os.Chtimes(path, at, at)
}

// lastRefresh returns when the last refresh began, or zero.
func (m *Machine) lastRefresh() time.Time {
	info, err := os.Stat(filepath.Join(m.AgentLists, fileRefreshed))
	if err != nil || info.ModTime().After(time.Now()) {
		return time.Time{}
	}
	return info.ModTime()
}

// mayChange reports whether the agent may install packages. With dpkg, a hook can make /usr writable for that.
func (m *Machine) mayChange() bool {
	return !m.Untouched && (patchset.Writable(m.Path("usr")) == nil || patchset.Writable(m.Path("var/lib/dpkg")) == nil)
}

func allowed(s lists.Source, origins api.Origins) bool {
	return slices.ContainsFunc(s.URLs, func(address string) bool {
		u, err := url.Parse(address)
		return err == nil && origins.Allows(u)
	})
}

// withNewerLists returns the manager that reads the agent's own lists if these are newer for most sources,
// and otherwise the given one.
func (m *Machine) withNewerLists(ctx context.Context, manager *Manager) *Manager {
	ours := m.ownLists(ctx)
	if len(ours) == 0 {
		return manager
	}
	theirs, _ := manager.Lists(ctx) // the scan reports an error
	newer := 0
	for i := range min(len(ours), len(theirs)) {
		if ours[i].Checked.IsZero() && time.Since(theirs[i].Checked) <= api.EvidenceLife { // the source is down for now
			return manager
		}
		newer += ours[i].Checked.Compare(theirs[i].Checked)
	}
	if newer > 0 {
		return m.own.Manager()
	}
	return manager
}
