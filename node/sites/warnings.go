package sites

import (
	"fmt"
	"maps"
	"slices"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/internal/net/meter"
)

// maxNamed is how many machines or sites a warning names.
const maxNamed = 3

func some(names []string) string { return text.Some(names, len(names), maxNamed) }

// usageWarnings says why the bill of a site may be too low, or its allowance may not hold.
func usageWarnings(site *api.Site, b *balance) (warnings []string) {
	if site.Uncounted > 0 {
		warnings = append(warnings, fmt.Sprintf("the data usage and the data cap leave out %d of %d machines, which have not reported their traffic: start or upgrade their agents",
			site.Uncounted, site.Machines))
	}
	if b.limit > 0 && b.upkeep > b.reserve() {
		advice := "raise poll.idle for this site"
		if len(site.Nodes) > 0 {
			advice = "run its node with --non-voter"
		}
		warnings = append(warnings, fmt.Sprintf("the site may exceed its monthly data cap: it needs about %s more in this period to stay in contact, and %s are reserved; %s, or raise %s",
			meter.Format(b.upkeep), meter.Format(b.reserve()), advice, api.SettingSiteMonthlyLimit))
	}
	return warnings
}

// voterWarnings names the nodes that make the data cap of a site useless. Such a cap was set before the machines came to the node.
func (s *Sites) voterWarnings(st *site, limit int64) (warnings []string) {
	if limit == 0 {
		return nil
	}
	for _, id := range s.votersIn(st) {
		warnings = append(warnings, fmt.Sprintf("the monthly data cap does not stop downloads here, because the voting node %s is in this site and keeps a copy of every update; "+
			"use a node with --non-voter instead, or set %s=unlimited for this site", id, api.SettingSiteMonthlyLimit))
	}
	return warnings
}

// warnings says where labels and network disagree, by site.
func (l *layout) warnings() map[string][]string {
	out := map[string][]string{}
	ofRouter, ofNetwork := map[spot][]string{}, map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(l.sites)) {
		l.sites[name].warnOfStrays(out)
		l.sites[name].warnOfFree(out)
		if host := l.sites[name].host(); host.Router != "" {
			ofRouter[host.spot] = append(ofRouter[host.spot], name)
			if host.label() == "" {
				ofNetwork[host.Network] = append(ofNetwork[host.Network], name)
			}
		}
	}
	warnAll := func(sites []string, format string) {
		if len(sites) > 1 {
			for _, name := range sites {
				out[name] = append(out[name], fmt.Sprintf(format, some(sites)))
			}
		}
	}
	for _, sites := range ofRouter {
		warnAll(sites, "the sites %s are behind the same router, but each has its own rate limits and data usage: if they share a link, give their machines the same label site")
	}
	for _, sites := range ofNetwork {
		warnAll(sites, "the sites %s call from one address through different routers, as behind a carrier's NAT or a load balancer: "+
			"name them with the label site, and use the same name for those that share a link")
	}
	return out
}

// warnOfStrays warns of the machines whose label names another site, in both sites.
func (st *site) warnOfStrays(out map[string][]string) {
	strays := map[string][]string{}
	for _, m := range st.machines {
		if m.label() != "" && m.label() != st.name {
			strays[m.label()] = append(strays[m.label()], m.Agent)
		}
	}
	for _, label := range slices.Sorted(maps.Keys(strays)) {
		warning := fmt.Sprintf("%s: labelled site=%s, but behind the router of %s, whose rate limits and data cap apply; after a move, change the label",
			some(strays[label]), label, st.name)
		if isAway(st.name) {
			warning = fmt.Sprintf("%s: labelled site=%s, but behind another router than the rest, so counted as %s; in another place, change the label; "+
				"if both networks share one link: redflag settings set %s=true --label site=%[2]s", some(strays[label]), label, st.name, api.SettingSiteByLabel)
		}
		out[label], out[st.name] = append(out[label], warning), append(out[st.name], warning)
	}
}
