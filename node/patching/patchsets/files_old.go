package patchsets

import (
	"context"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/sources"
)

// usersFiles leaves a source with SHA-512 out while an agent up to 1fa3513 uses it: that would fail the whole set.
type usersFiles struct {
	sources.Mirror
	users   []string
	earlier func(agent string) bool
}

// Identify implements sources.Mirror.
func (f usersFiles) Identify(ctx context.Context, c api.Content, sha512 string) (api.Content, error) {
	if i := slices.IndexFunc(f.users, f.earlier); i >= 0 {
		return c, fmt.Errorf("it has SHA-512 checksums, which agent %s cannot read: upgrade that agent", f.users[i])
	}
	return f.Mirror.Identify(ctx, c, sha512)
}
