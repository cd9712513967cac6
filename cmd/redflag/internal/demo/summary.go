package demo

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/net/meter"
)

// Summary is what the demo measured.
type Summary struct {
	Agents         int                `json:"agents"`
	Installed      int                `json:"installed"` // published bytes on disk
	Verified       int                `json:"verified"`  // signature and hash checked by the agent
	BytesFromPeers int64              `json:"bytes_from_peers"`
	BytesFromNodes int64              `json:"bytes_from_nodes"`
	WANCopies      map[string]float64 `json:"wan_copies"` // into each region
	// SiteCopies is the number of copies that crossed the link of each region's site, headers and polls included.
	// It is empty if all processes are on loopback.
	SiteCopies     map[string]float64 `json:"site_copies,omitempty"`
	Seconds        float64            `json:"seconds"` // duration of the rollout
	PayloadBytes   int64              `json:"payload_bytes"`
	PayloadSHA256  string             `json:"payload_sha256"`
	FailedOver     int                `json:"failed_over"` // agents that poll another region's node
	LeaderKilled   bool               `json:"leader_killed"`
	LeaderCaughtUp bool               `json:"leader_caught_up"`
	AgentKilled    bool               `json:"agent_killed"`
	AgentKilledAt  int64              `json:"agent_killed_at,omitempty"` // bytes that it had fetched
	CorrelationID  string             `json:"correlation_id"`
	Failures       []string           `json:"failures,omitempty"`
	// The fields above are about the first rollout. Each of those below is missing if an earlier chapter has failed.
	Update     *Update     `json:"update,omitempty"`
	Election   *Election   `json:"election,omitempty"`
	BadVersion *BadVersion `json:"bad_version,omitempty"`
	Sites      []api.Site  `json:"sites,omitempty"`

	leader *process
}

// OK reports whether the chapters so far have ended as they should. In the first, every agent must have installed exactly
// the published bytes and, with chaos, both the leader and an agent must have been killed.
func (s *Summary) OK(chaos bool) bool {
	if s.BadVersion != nil && !s.BadVersion.stopped(s.Agents) {
		return false
	}
	return s.Installed == s.Agents && s.Verified == s.Agents && chaos == (s.LeaderKilled && s.AgentKilled)
}

// Print writes the summary as text.
func (s *Summary) Print(w io.Writer, chaos bool) {
	fmt.Fprintf(w, "\nagents     %d, installed %d, verified %d\n", s.Agents, s.Installed, s.Verified)
	fmt.Fprintf(w, "payload    %s, sha256 %s\n", api.Bytes(s.PayloadBytes), s.PayloadSHA256)
	fmt.Fprintf(w, "bytes      %s downloaded from other agents, %s from nodes\n", api.Bytes(s.BytesFromPeers), api.Bytes(s.BytesFromNodes))
	fmt.Fprintf(w, "WAN copies %s (how many times each region downloaded the published file from other regions)\n", byRegion(s.WANCopies))
	if len(s.SiteCopies) > 0 {
		fmt.Fprintf(w, "site links %s (how many times the published file crossed each site's internet link, to supply the site's %d machines)\n", byRegion(s.SiteCopies), agentsPerRegion)
	}
	fmt.Fprintf(w, "time       %.1f s\n", s.Seconds)
	if chaos || s.FailedOver > 0 {
		fmt.Fprintf(w, "failover   %d agents have switched to the node of another region\n", s.FailedOver)
	}
	if chaos {
		fmt.Fprintf(w, "chaos      leader killed: %t, restarted and caught up: %t; agent killed: %t\n", s.LeaderKilled, s.LeaderCaughtUp, s.AgentKilled)
	}
	if u := s.Update; u != nil {
		fmt.Fprintf(w, "update     %s is installed on %d agents of site %s; with delta updates, each downloaded %s instead of the full %s\n", u.Version, u.Installed, u.Site, api.Bytes(u.FetchedBytes), api.Bytes(u.PayloadBytes))
	}
	if e := s.Election; e != nil {
		fmt.Fprintf(w, "election   %s was killed, and %s took over as the leader\n", e.Killed, e.Elected)
	}
	if b := s.BadVersion; b != nil {
		fmt.Fprintf(w, "canary     the bad %s %s ran on %s; %d agents have the good %s\n", checkout, badVersion, strings.Join(b.RanOn, ", "), b.Good, goodVersion)
	}
	for _, site := range s.Sites {
		fmt.Fprintf(w, "data usage %-14s  %s\n", site.Name, usageOf(site))
	}
	for _, f := range s.Failures {
		fmt.Fprintf(w, "failed     %s\n", f)
	}
}

func usageOf(s api.Site) string {
	used := meter.Format(s.Bill.Total)
	if s.MonthlyLimit > 0 {
		used += " of its data cap of " + meter.Format(s.MonthlyLimit)
	}
	return fmt.Sprintf("used %s, saved %s by sharing and deltas", used, meter.Format(s.Bill.Saved))
}

func byRegion(copies map[string]float64) string {
	var parts []string
	for _, region := range slices.Sorted(maps.Keys(copies)) {
		parts = append(parts, fmt.Sprintf("%s %.2f", region, copies[region]))
	}
	return strings.Join(parts, ", ")
}
