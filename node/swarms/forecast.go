package swarms

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/p2p/plan"
)

const (
	// silentAfter is how old the last report of an agent may be that counts as
	// downloading.
	silentAfter = 5 * time.Minute
	// explains is the share of the forecast above which a cap is named as its reason.
	explains = 0.7
)

// boundOf returns the shortest time in which all agents can receive length bytes under
// the caps of all members. Each region distributes the payload by itself. Its nodes send one
// copy to each site. To each machine that is alone behind its link they send copies times the payload,
// or any amount if copies is 0. The result 0 means that there is no bound.
func boundOf(length int64, members []api.SwarmMember, copies float64) api.Duration {
	type region struct {
		node   plan.Link
		nodes  int
		agents []plan.Link
		sites  map[string]float64 // for each site, the sum of its machines' download caps
	}
	regions := map[string]*region{}
	for i := range members {
		m := &members[i]
		r := regions[m.Region]
		if r == nil {
			r = &region{sites: map[string]float64{}}
			regions[m.Region] = r
		}
		l := plan.Link{Up: m.Upload.Cap.BytesPerSecond(), Down: m.Download.Cap.BytesPerSecond()}
		switch {
		case m.Node:
			r.node.Up, r.nodes = r.node.Up+l.Up, r.nodes+1
		case sharesSite(m):
			r.sites[m.Site] += l.Down
		default:
			r.agents = append(r.agents, l)
		}
	}
	bound := time.Duration(0)
	for _, r := range regions {
		if r.nodes == 0 {
			continue
		}
		sent := len(r.sites) // copies that only the nodes can send
		if len(r.agents) > 0 {
			bound = max(bound, plan.Bound(length, r.node, r.agents, copies*float64(r.nodes)))
			sent++
		}
		seconds := float64(sent) * float64(length) / r.node.Up
		for _, down := range r.sites {
			seconds = max(seconds, float64(length)/down)
		}
		bound = max(bound, time.Duration(seconds*float64(time.Second)))
	}
	return api.Duration(bound)
}

// sharesSite reports whether an agent gets a payload together with the machines of its site.
func sharesSite(m *api.SwarmMember) bool {
	return m.Site != "" && (m.Neighbours > 0 || m.FromSite > 0 || m.ToSite > 0)
}

// downloads are the agents of a region, or of a site, that download now.
type downloads struct {
	name    string
	agents  int
	left    float64 // bytes that they miss, in sum
	now     float64 // bytes per second that they receive, in sum
	slowest float64 // seconds that the download caps allow at best
	shared  float64 // total bytes per second that machines with neighbours may receive
}

// add adds an agent. The machines of a site share what crosses their link, so the machine that lacks
// the most determines how much still has to cross.
func (d *downloads) add(m *api.SwarmMember) {
	left := float64(m.Transfer.Total - m.Transfer.Done)
	d.agents++
	if sharesSite(m) {
		d.left = max(d.left, left)
		d.shared += m.Download.Cap.BytesPerSecond()
	} else {
		d.left += left
		d.slowest = max(d.slowest, left/m.Download.Cap.BytesPerSecond())
	}
	d.now += float64(m.Download.Now) / 8 // 0 is no rate here
}

// limit is a lower bound of the time that is left, and its reason.
type limit struct {
	seconds float64
	reason  string
}

// forecast returns when the agents that download now will be complete; nil if there are
// none, or if nothing is known yet. site returns the site of an agent, or nothing.
//
// The present rates show what the links carry. The caps show what can be reached at best,
// and which of them is the reason.
func forecast(members []api.SwarmMember, site func(agent string) string, now time.Time) *api.SwarmForecast {
	regions, sites, uplinks := map[string]*downloads{}, map[string]*downloads{}, map[string]float64{}
	group := func(in map[string]*downloads, key, name string) *downloads {
		if in[key] == nil {
			in[key] = &downloads{name: name}
		}
		return in[key]
	}
	for i := range members {
		m := &members[i]
		if !sharesSite(m) {
			uplinks[m.Region] += m.Upload.Cap.BytesPerSecond()
		}
		if m.Node || m.Complete() || m.Transfer.Total == 0 || now.Sub(m.Seen) > silentAfter {
			continue
		}
		r := group(regions, m.Region, "region "+m.Region)
		r.agents++
		name := site(m.ID)
		if name == "" && sharesSite(m) {
			name = m.Site
		}
		if name != "" {
			group(sites, m.Region+"/"+name, "site "+name).add(m)
		} else {
			group(sites, m.Region, "region "+m.Region).add(m)
		}
	}
	for key, s := range sites {
		region, _, _ := strings.Cut(key, "/")
		regions[region].left += s.left
	}
	f := &api.SwarmForecast{}
	var rateLimits, links []limit
	for _, key := range slices.Sorted(maps.Keys(regions)) {
		r := regions[key]
		f.Agents += r.agents
		rateLimits = append(rateLimits, limit{r.left / uplinks[key], "the upload limits of " + r.name})
	}
	for _, key := range slices.Sorted(maps.Keys(sites)) {
		s := sites[key]
		if s.shared > 0 {
			s.slowest = max(s.slowest, s.left/s.shared)
		}
		rateLimits = append(rateLimits, limit{s.slowest, "the download limits of " + s.name})
		if s.now > 0 {
			links = append(links, limit{s.left / s.now, "the links of " + s.name})
		}
	}
	longest := func(a, b limit) int { return cmp.Compare(a.seconds, b.seconds) }
	if len(rateLimits) == 0 {
		return nil
	}
	last := slices.MaxFunc(rateLimits, longest)
	if len(links) > 0 {
		if l := slices.MaxFunc(links, longest); last.seconds < explains*l.seconds {
			last = l
		} else {
			last.seconds = max(last.seconds, l.seconds)
		}
	}
	if last.seconds <= 0 {
		return nil
	}
	f.Left, f.Limit = api.Duration(last.seconds*float64(time.Second)), last.reason
	agents := fmt.Sprintf("%d agents download", f.Agents)
	if f.Agents == 1 {
		agents = "1 agent downloads"
	}
	f.Summary = fmt.Sprintf("%s now: done in about %s, limited by %s", agents, about(time.Duration(f.Left)), f.Limit)
	return f
}

// about renders a duration as roughly as a forecast is.
func about(d time.Duration) string {
	switch {
	case d < 55*time.Second:
		return fmt.Sprintf("%d s", max(5, 5*int(math.Ceil(d.Seconds()/5))))
	case d < 100*time.Minute:
		return fmt.Sprintf("%d min", int(math.Ceil(d.Minutes())))
	default:
		return fmt.Sprintf("%d h", int(math.Ceil(d.Hours())))
	}
}
