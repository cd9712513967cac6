package patchsets

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// querySHA512 is the parameter with which the caller of a draft says that it reads SHA-512. It is not in the
// body, where nodes up to 1fa3513 would refuse it.
const querySHA512 = "sha512"

// usersFiles leaves a source with SHA-512 out if a CLI or an agent up to 1fa3513 would have to read it: that
// would fail the whole set.
type usersFiles struct {
	sources.Mirror
	asked   bool // with querySHA512
	users   []string
	earlier func(agent string) bool
}

// Identify implements sources.Mirror.
func (f usersFiles) Identify(ctx context.Context, c api.Content, sha512 string) (api.Content, error) {
	if !f.asked {
		return c, errors.New("it has SHA-512 checksums, which this CLI cannot read: upgrade the CLI")
	}
	if i := slices.IndexFunc(f.users, f.earlier); i >= 0 {
		return c, fmt.Errorf("it has SHA-512 checksums, which agent %s cannot read: upgrade that agent", f.users[i])
	}
	return f.Mirror.Identify(ctx, c, sha512)
}
