package dnf

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/rpm"
)

// ask runs a dnf query against the lists of packages that dnf already has. codes are additional exit codes that count as success.
func (m *Manager) ask(ctx context.Context, codes []int, args ...string) (string, error) {
	options, remove, err := m.scratch(ctx)
	if err != nil {
		return "", err
	}
	defer remove()
	// dnf 5 has --color only since 5.2.13.
	return process.Ask(ctx, process.Question{Argv: m.call(slices.Concat(options, []string{"--cacheonly", "--setopt=color=never"}, args)...), Codes: codes})
}

// scratch returns the options that a confined agent needs: even for a query, dnf writes its log, its history,
// and a lock in its cache. They name a temporary directory with links to the machine's lists. dnf 5 always needs
// them, or it would wait for the lock of another dnf, which holds it even at its question.
func (m *Manager) scratch(ctx context.Context) (options []string, remove func(), err error) {
	confined := rpm.Confined(m.System)
	if !confined && !m.isDnf5(ctx) {
		return nil, func() {}, nil
	}
	dir, err := os.MkdirTemp("", "redflag-dnf-")
	if err != nil {
		return nil, nil, fmt.Errorf("make a directory for dnf's log and locks: %w", err)
	}
	remove = func() { _ = os.RemoveAll(dir) }
	options = []string{"--setopt=logdir=" + dir, "--setopt=persistdir=" + dir}
	if m.locksForQueries(ctx) {
		options = append(options, "--setopt=skip_system_repo_lock=1")
	}
	linked := []string{m.Path("var/lib/dnf/modulefailsafe")}
	if confined && m.ListsDir == "" {
		options = append(options, "--setopt=cachedir="+dir, "--setopt=system_cachedir="+dir)
		cache := m.cache(ctx)
		entries, _ := os.ReadDir(cache) // hasLists reports a missing cache
		for _, e := range entries {
			if e.IsDir() || strings.Contains(e.Name(), ".solv") {
				linked = append(linked, filepath.Join(cache, e.Name()))
			}
		}
	}
	for _, path := range linked {
		if err := os.Symlink(path, filepath.Join(dir, filepath.Base(path))); err != nil {
			remove()
			return nil, nil, err
		}
	}
	return options, remove, nil
}
