package ratelimit

import (
	"sync"
	"time"

	"redflag/api"
)

// Trickle is the rate of a site's member while it has no lease: enough to stay in
// contact.
const Trickle api.Rate = 64_000

// TrickleOf returns Trickle, or less if a few members at that rate would exceed the site's cap.
func TrickleOf(total api.Rate) api.Rate { return min(Trickle, max(total/16, 1)) }

// Budget divides the cap of each site among its active members. Each share is a
// lease. The valid leases never exceed the cap in sum, and a lease that is not
// renewed ends at a time that its holder knows too. So the cap holds although
// members come and go and nodes fail. Budget is safe for concurrent use.
type Budget struct {
	mu    sync.Mutex
	sites map[string]map[string]lease // by site and member
}

type lease struct {
	rate api.Rate
	ends time.Time
}

// NewBudget returns a budget without leases.
func NewBudget() *Budget { return &Budget{sites: make(map[string]map[string]lease)} }

// Lease returns a member's share of a site's cap, valid for d. It replaces the
// member's earlier lease. A new member gets the unused rate, but at least TrickleOf(total), until
// the others renew their leases.
func (b *Budget) Lease(site, member string, total api.Rate, d time.Duration, now time.Time) api.Rate {
	if total == api.Unlimited {
		return api.Unlimited
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	members := b.sites[site]
	if members == nil {
		members = make(map[string]lease)
		b.sites[site] = members
	}
	free, active := total, api.Rate(1)
	for id, l := range members {
		switch {
		case now.After(l.ends):
			delete(members, id)
		case id != member:
			free -= l.rate
			active++
		}
	}
	share := max(min(total/active, free), TrickleOf(total))
	members[member] = lease{share, now.Add(d)}
	return share
}

// Sweep removes expired leases.
func (b *Budget) Sweep(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for site, members := range b.sites {
		for id, l := range members {
			if now.After(l.ends) {
				delete(members, id)
			}
		}
		if len(members) == 0 {
			delete(b.sites, site)
		}
	}
}
