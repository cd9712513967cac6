package packages

import (
	"context"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/agent/packages/lists"
	"redflag/agent/packages/patchset"
	"redflag/agent/system"
	"redflag/api"
	"redflag/internal/durable"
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
	// never is the age of a stamp that is missing.
	never time.Duration = math.MaxInt64
	// fileRefreshed is written by each refresh. fileFailing is written by the first of the refreshes that
	// have missed a source since one reached all.
	fileRefreshed = "refreshed"
	fileFailing   = "failing"
)

// KeepListsIn lets the machine keep package lists of its own in dir. Call it before any other method.
func (m *Machine) KeepListsIn(dir string) {
	m.own = Of(&system.System{Root: m.Root, Apt: m.Apt, Dpkg: m.Dpkg, Dnf: m.Dnf, ListsDir: dir})
	m.ownDir, m.refreshing = dir, make(chan struct{}, 1)
}

// Refresh fetches the agent's own lists if those of the machine are old or missing, and the last refresh is longer ago
// than pause, or has failed. It does so only if the agent may change the system, and the nodes may fetch from one of the sources:
// else each machine would pay for a copy.
func (m *Machine) Refresh(ctx context.Context, binary, socket string, origins api.Origins, pause time.Duration) error {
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
	sources, err := manager.Lists(ctx)
	if err != nil {
		return err
	}
	age := m.age(fileRefreshed)
	if !slices.ContainsFunc(sources, func(s lists.Source) bool { return time.Since(s.Checked) > max(freshLists, pause) }) {
		if age > unusedLists {
			return os.RemoveAll(m.ownDir)
		}
		return nil
	}
	if age < pauseAfter(m.age(fileFailing)-age, pause) || !m.mayChange() ||
		!slices.ContainsFunc(sources, func(s lists.Source) bool { return allowed(s, origins) }) {
		return nil
	}
	return m.fetchLists(ctx, binary, socket)
}

// pauseAfter returns the pause after refreshes have failed for a time. It doubles with each of them, so that
// a source that stays dead does not cost a metered link a refresh a day.
func pauseAfter(failing, longest time.Duration) time.Duration {
	return min(max(failing, RefreshPause), longest)
}

// fetchLists refreshes the agent's own lists. That counts as failed until the lists show otherwise: package
// managers only warn of a source that does not answer.
func (m *Machine) fetchLists(ctx context.Context, binary, socket string) error {
	if err := os.MkdirAll(m.ownDir, 0o700); err != nil {
		return err
	}
	if m.age(fileFailing) == never {
		if err := m.stamp(fileFailing); err != nil {
			return err
		}
	}
	if err := m.stamp(fileRefreshed); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, refreshTime)
	defer cancel()
	if err := m.own.Manager().Refresh(ctx, binary, socket); err != nil {
		return err
	}
	if slices.ContainsFunc(m.ownLists(ctx), func(s lists.Source) bool { return time.Since(s.Checked) > RefreshPause }) {
		return nil
	}
	return os.Remove(filepath.Join(m.ownDir, fileFailing))
}

// ownLists describes the agent's own lists, if it has any.
func (m *Machine) ownLists(ctx context.Context) []lists.Source {
	if _, err := os.Stat(m.ownDir); err != nil || m.own == nil {
		return nil
	}
	all, _ := m.own.Manager().Lists(ctx) // lists that cannot be read are not used
	return all
}

func (m *Machine) stamp(name string) error {
	return durable.WriteFile(filepath.Join(m.ownDir, name), nil, 0o600)
}

// age returns the time since a stamp was written, or never.
func (m *Machine) age(name string) time.Duration {
	info, err := os.Stat(filepath.Join(m.ownDir, name))
	if err != nil || info.ModTime().After(time.Now()) {
		return never
	}
	return time.Since(info.ModTime())
}

func (m *Machine) mayChange() bool { return patchset.Writable(m.Path("usr")) == nil }

func allowed(s lists.Source, origins api.Origins) bool {
	return slices.ContainsFunc(s.URLs, func(address string) bool {
		u, err := url.Parse(address)
		return err == nil && origins.Allows(u)
	})
}

// withNewerLists returns the manager that reads the agent's own lists if these are newer for most sources,
// and otherwise the given one.
func (m *Machine) withNewerLists(ctx context.Context, manager Manager) Manager {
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
