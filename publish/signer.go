package publish

import (
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/trust"
	"redflag/trust/signing"
)

// CheckKeys returns signing.ErrNoKeys unless this machine has a key that the cluster accepts for the publisher's role.
// It needs no passphrase. Call it before work that only a signature makes useful.
func (p *Publisher) CheckKeys(ctx context.Context) error {
	own := *p
	own.scoped = readsScope(ctx, p.Client)
	if err := own.sync(ctx); err != nil {
		return err
	}
	roles, err := trust.Roles(p.Keys.Root(), p.Keys.Targets())
	if err != nil {
		return err
	}
	i := slices.IndexFunc(roles, func(r trust.RoleStatus) bool { return r.Role == p.role() })
	if i < 0 {
		_, err := p.Keys.Check(p.role(), nil, time.Time{}) // it names the unknown role
		return err
	}
	mine, err := p.Keys.Keys()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(mine, func(k signing.Key) bool { return slices.Contains(roles[i].Keys, k.ID) }) {
		return fmt.Errorf("no key of %s is in %s: %w", p.role(), p.Dir, signing.ErrNoKeys)
	}
	return nil
}
