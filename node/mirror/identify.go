package mirror

import (
	"context"
	"errors"

	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

// Identify fetches a file of which the SHA-512 is known, unless this node has it. It returns c with its SHA-256.
func (m *Mirror) Identify(ctx context.Context, c api.Content, sha512 string) (api.Content, error) {
	if found, ok := m.BySHA512(c, sha512); ok {
		return found, nil
	}
	problem := error(api.Errorf(api.CodeNotFound, "no upstream repository has the file with SHA-512 %s", sha512))
	for _, origin := range c.Origins {
		if _, err := m.fromURL(ctx, origin, c.Size, func(int64, int64) {}); err != nil {
			problem = err
		} else if found, ok := m.BySHA512(c, sha512); ok {
			return found, nil
		}
	}
	return c, problem
}

// BySHA512 returns c with its SHA-256 if this node has the file. It reads the few files of the same size.
func (m *Mirror) BySHA512(c api.Content, sha512 string) (api.Content, bool) {
	wanted := repomd.File{SHA512: sha512}
	for _, item := range m.store.Items() {
		if item.Size != c.Size || item.Restricted || !m.store.Ready(item) {
			continue
		}
		if r, err := m.store.Peek(item); err == nil && errors.Join(wanted.Check(r), r.Close()) == nil {
			m.store.Use(item.SHA256)
			c.SHA256 = item.SHA256
			return c, true
		}
	}
	return c, false
}
