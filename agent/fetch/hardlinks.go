package fetch

import (
	"context"
	"os"
	"path/filepath"

	"redflag/agent/local"
	"redflag/api"
	"redflag/p2p/contentstore"
)

// linkIn adds a file to the store as a hard link.
func (m *Mirror) linkIn(_ context.Context, l local.Link) (none struct{}, err error) {
	if err := m.checkHardLink(l); err != nil {
		return none, err
	}
	if m.Has(l.Content) {
		return none, nil
	}
	info, err := os.Stat(l.Path)
	if err != nil {
		return none, err
	}
	if err := m.store.AddLink(l.Path, contentstore.ItemOf(l.Content)); err != nil {
		return none, err
	}
	m.store.SetModified(l.Content.SHA256, info.ModTime())
	return none, nil
}

// linkOut creates a file as a hard link to content of the store.
func (m *Mirror) linkOut(_ context.Context, l local.Link) (none struct{}, err error) {
	if err := m.checkHardLink(l); err != nil {
		return none, err
	}
	return none, m.store.LinkTo(l.Content.SHA256, l.Path)
}

// checkHardLink refuses a file outside the data directory, where apt hands files over to an unprivileged user.
func (m *Mirror) checkHardLink(l local.Link) error {
	within, err := filepath.Rel(m.cfg.DataDir, l.Path)
	if err != nil || !filepath.IsLocal(within) {
		return api.Errorf(api.CodeDenied, "%q is outside the agent's data directory; copy it instead", l.Path)
	}
	return l.Content.Validate()
}
