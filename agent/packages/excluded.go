package packages

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// searchTime limits one call of MarkNeedsExcluded. The next scan continues the search.
const searchTime = time.Minute

// MarkNeedsExcluded sets NeedsExcluded for each update of a scan that the machine cannot install without an excluded
// one. It asks the package manager only if the scan has an excluded update, and not again while nothing changes.
func (m *Machine) MarkNeedsExcluded(ctx context.Context, scan *api.Inventory, unwanted excluded.Packages) {
	var others []*api.PackageUpdate
	anyExcluded := false
	for i := range scan.Updates {
		switch u := &scan.Updates[i]; {
		case unwanted.Has(u.Name, u.Candidate):
			anyExcluded = true
		case !u.New() && u.Kept == "":
			others = append(others, u)
		}
	}
	manager := m.Manager()
	if !anyExcluded || len(others) == 0 || manager == nil || scan.Unknown() {
		return
	}
	defer m.holdCache()()
	s := &m.search
	s.mu.Lock()
	defer s.mu.Unlock()
	if subject := fmt.Sprint(scan.Fingerprint, unwanted, scan.Updates); subject != s.subject {
		s.subject = subject
		s.answers = map[group]string{}
	}
	s.scanner = m.withNewerLists(ctx, manager)
	s.unwanted = unwanted
	s.end = time.Now().Add(searchTime)
	s.mark(ctx, others)
}

// excludedSearch finds the updates that need an excluded package. Few do, and each question to the package manager takes
// seconds. So it asks about all updates at once, and then about each half of a group that needs one.
type excludedSearch struct {
	mu       sync.Mutex
	scanner  Scanner
	unwanted excluded.Packages
	end      time.Time // after which no further question is asked

	subject string           // the packages, exclusions and updates for which answers holds
	answers map[group]string // the entry of unwanted that a group needs, or ""
}

// group identifies some consecutive updates of a scan.
type group struct {
	first  api.PackageChange
	length int
}

func (s *excludedSearch) mark(ctx context.Context, updates []*api.PackageUpdate) {
	entry, failed := s.neededBy(ctx, updates)
	switch {
	case len(updates) == 1:
		updates[0].NeedsExcluded = entry
	case entry != "" || failed: // a failure may be due to only one of the updates
		half := len(updates) / 2
		s.mark(ctx, updates[:half])
		s.mark(ctx, updates[half:])
	}
}

// neededBy returns an entry of the exclusions whose package some updates need. It returns "" if they need none, or if
// the time is over.
func (s *excludedSearch) neededBy(ctx context.Context, updates []*api.PackageUpdate) (entry string, failed bool) {
	var wanted []api.PackageChange
	for _, u := range updates {
		wanted = append(wanted, api.PackageChange{Name: u.Name, Arch: u.Arch, Installed: u.Installed, Version: u.Candidate})
	}
	key := group{wanted[0], len(wanted)}
	entry, known := s.answers[key]
	if known {
		return entry, false
	}
	if ctx.Err() != nil || time.Now().After(s.end) {
		return "", len(updates) > 1 && ctx.Err() == nil // earlier scans may have answers for its halves
	}
	changes, err := s.scanner.Simulate(ctx, wanted)
	if err != nil {
		return "", true
	}
	isExcluded := func(c api.PackageChange) bool { return c.Version != "" && s.unwanted.Has(c.Name, c.Version) }
	if i := slices.IndexFunc(changes, isExcluded); i >= 0 {
		entry = s.unwanted.Entry(changes[i].Name, changes[i].Version)
	}
	if len(changes) > 0 { // dnf has no answer while another dnf runs
		s.answers[key] = entry
	}
	return entry, false
}
