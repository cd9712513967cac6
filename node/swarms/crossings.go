package swarms

import (
	"time"

	"redflag/api"
)

// recentReport is the maximum age of the reports that Crossings adds up.
const recentReport = 10 * time.Minute

// Crossings adds up what has crossed the links of sites with several machines.
type Crossings struct {
	Copies, Down, Up int64 // payload bytes: one copy for each site, downloaded, and uploaded
	Warned           int   // sites that downloaded more than api.MaxSiteCopies copies over their link
}

// Crossings returns what crossed the links of sites, according to the agents that have reported
// to this node recently.
func (t *Tracker) Crossings(now time.Time) (sum Crossings) {
	for length, members := range t.reports.recent(now.Add(-recentReport)) {
		for _, s := range sitesOf(members) {
			if s.Agents < 2 {
				continue
			}
			sum.Copies, sum.Down, sum.Up = sum.Copies+length, sum.Down+s.Down, sum.Up+s.Up
			if s.DownCopies > api.MaxSiteCopies {
				sum.Warned++
			}
		}
	}
	return sum
}

// recent returns an iterator over the payloads that have reports since a time. It yields each payload's length
// and these reports.
func (s *reports) recent(since time.Time) func(yield func(length int64, members []api.SwarmMember) bool) {
	return func(yield func(int64, []api.SwarmMember) bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, all := range s.byHash {
			var members []api.SwarmMember
			for _, m := range all {
				if m.Seen.After(since) && m.Transfer.Total > 0 {
					members = append(members, m)
				}
			}
			if len(members) > 0 && !yield(members[0].Transfer.Total, members) {
				return
			}
		}
	}
}
