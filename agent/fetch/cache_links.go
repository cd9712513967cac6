package fetch

import (
	"context"
	"os"
	"path/filepath"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/p2p/contentstore"
)

// addHardLink adds a file on this machine to the cache as a hard link, so that it takes no more space.
func (ca *cache) addHardLink(_ context.Context, l local.Link) (none struct{}, err error) {
	if err := ca.checkHardLink(l); err != nil {
		return none, err
	}
	if ca.has(l.Content) {
		return none, nil
	}
	info, err := os.Stat(l.Path)
	if err != nil {
		return none, err
	}
	if err := ca.store.AddLink(l.Path, contentstore.ItemOf(l.Content)); err != nil {
		return none, err
	}
	ca.store.SetModified(l.Content.SHA256, info.ModTime())
	return none, nil
}

// createHardLink creates a hard link to a cached file at the path that the caller names.
func (ca *cache) createHardLink(_ context.Context, l local.Link) (none struct{}, err error) {
	if err := ca.checkHardLink(l); err != nil {
		return none, err
	}
	return none, ca.store.LinkTo(l.Content.SHA256, l.Path)
}

// checkHardLink returns an error unless the link's path is within the agent's data directory. In other directories, apt hands
// files over to an unprivileged user, who could then change the cached file through the hard link.
func (ca *cache) checkHardLink(l local.Link) error {
	within, err := filepath.Rel(ca.dataDir, l.Path)
	if err != nil || !filepath.IsLocal(within) {
		return api.Errorf(api.CodeDenied, "%q is outside the agent's data directory; copy it instead", l.Path)
	}
	return l.Content.Validate()
}
