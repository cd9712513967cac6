package dnf

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"redflag/agent/packages/rpm"
)

// Unreadable returns dnf's error for each repository whose lists it has and cannot load, by ID: a power cut has emptied
// them, or they are those of an earlier baseurl. Other queries skip such a repository without a word.
func (m *Manager) Unreadable(ctx context.Context) map[string]string {
	cache := cmp.Or(m.ListsDir, m.cache(ctx))
	var ids []string
	for _, r := range rpm.Repositories(ctx, m.System, m.folders(ctx)) {
		if newestPrimary(cache, r.ID) != "" { // Lists shows the others
			ids = append(ids, r.ID)
		}
	}
	if len(ids) == 0 || m.load(ctx, ids...) == nil {
		return nil
	}
	found := map[string]string{}
	for _, id := range ids {
		if err := m.load(ctx, id); err != nil {
			found[id] = err.Error() + "; run on the machine: dnf clean metadata, then dnf makecache"
		}
	}
	return found
}

// load has dnf read the lists of some repositories, and skip none.
func (m *Manager) load(ctx context.Context, ids ...string) error {
	options := []string{"--quiet", "--setopt=*.skip_if_unavailable=0"}
	for _, id := range ids {
		options = append(options, "--repo="+id)
	}
	_, err := m.ask(ctx, nil, slices.Concat(options, []string{"repoquery", "rpm"})...)
	return err
}

// dropUnreadable removes those of the agent's lists that dnf cannot load. A refresh would keep them while
// their index is the same.
func (m *Manager) dropUnreadable(ctx context.Context) (err error) {
	unreadable := m.Unreadable(ctx)
	if ctx.Err() != nil { // then all queries have failed
		return ctx.Err()
	}
	for id := range unreadable {
		if primary := newestPrimary(m.ListsDir, id); primary != "" {
			err = errors.Join(err, os.RemoveAll(filepath.Dir(primary)))
		}
	}
	return err
}
