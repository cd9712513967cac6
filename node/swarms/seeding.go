package swarms

import (
	"crypto/sha1" //nolint:gosec // only for the size of an info hash
	"encoding/hex"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"redflag/api"
	"redflag/p2p/tracker"
	"redflag/trust/pki"
)

// Agents do not announce what they have while nobody fetches it. Each poll says where the agent listens, and
// which complete payloads it has. The node that it polls lists it in their swarms and in its site
// for as long as it polls.

// seeder is what the tracker lists for one agent.
type seeder struct {
	member     tracker.Member
	digest     string
	infoHashes []byte
}

// seeders is safe for concurrent use.
type seeders struct {
	mu sync.Mutex
	by map[string]*seeder // by agent; the values must not be changed, only replaced
}

func (s *seeders) get(id string) *seeder {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.by[id]
}

func (s *seeders) put(id string, v *seeder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.by[id] = v
}

// sweep keeps the lists of silent agents for a while, so that they need not send them again after each outage.
func (s *seeders) sweep(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.by, func(_ string, v *seeder) bool { return !v.member.Listing.IsValid(now.Add(-reportExpiry)) })
}

// maxSeedingText bounds the digest and each address in bytes.
const maxSeedingText = 64

// ValidSeeding reports whether s is within the limits of what a node keeps for an agent.
func ValidSeeding(s *api.Seeding) bool {
	return s.Port >= 1 && s.Port <= 65535 && len(s.InfoHashes)%sha1.Size == 0 && len(s.InfoHashes) <= api.MaxSeeded*sha1.Size &&
		len(s.Digest) <= maxSeedingText && len(s.Local) <= api.MaxLocal && !slices.ContainsFunc(s.Local, func(a string) bool { return len(a) > maxSeedingText })
}

// TakeSeeding lists the agent of a poll until the given time. It returns false if it needs the info hashes.
func (t *Tracker) TakeSeeding(r *http.Request, id pki.Identity, s *api.Seeding, settings api.Settings, until time.Time) (known bool) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	now, last := time.Now(), t.seeders.get(id.ID)
	next := seeder{digest: s.Digest, infoHashes: s.InfoHashes, member: tracker.Member{
		ID: id.ID, Region: id.Region, Site: t.siteOf(id, r.RemoteAddr, s.Local), Addr: net.JoinHostPort(host, strconv.Itoa(s.Port)),
		Local: localAddrs(s.Local, s.Port), Divides: len(s.Local) > 0, Exchange: len(s.Local) > 0 && t.exchanges(settings, s.Metered, now),
	}}
	t.reports.locate(id.ID, next.member.Site)
	switch {
	case last != nil && last.digest == s.Digest && last.member.Listing.IsValid(now) && samePlace(&last.member, &next.member):
		last.member.Listing.SetExpiry(until)
		return true
	case last != nil && last.digest == s.Digest:
		next.infoHashes = last.infoHashes
	case s.Digest != "" && len(s.InfoHashes) == 0:
		return false
	}
	next.member.Listing = &tracker.Listing{}
	next.member.Listing.SetExpiry(until)
	listed := map[string]bool{}
	for hash := range slices.Chunk(next.infoHashes, sha1.Size) {
		listed[string(hash)] = true
		t.members.Record(hex.EncodeToString(hash), next.member, now)
	}
	if inSite := next.member; inSite.Site != "" {
		inSite.Left = 1 // as in listSite
		t.members.Record(api.SiteSwarm, inSite, now)
	}
	if t.seeders.put(id.ID, &next); last != nil {
		last.member.Listing.SetExpiry(time.Time{})
		for hash := range slices.Chunk(last.infoHashes, sha1.Size) {
			if !listed[string(hash)] { // at once, or an agent could fill the memory with invented ones
				t.members.Withdraw(hex.EncodeToString(hash), id.ID)
			}
		}
	}
	return true
}

func samePlace(a, b *tracker.Member) bool {
	return a.Region == b.Region && a.Site == b.Site && a.Addr == b.Addr && a.Exchange == b.Exchange && slices.Equal(a.Local, b.Local)
}
