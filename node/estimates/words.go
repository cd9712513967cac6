package estimates

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/internal/net/meter"
	"redflag/node/web"
)

// maxNamed is the number of sites that a warning names.
const maxNamed = 3

func summary(p *api.Price) string {
	about, free, untimed, slowest := "about", 0, 0, api.SitePrice{}
	for _, s := range p.Sites {
		if s.Incomplete {
			about = "more than"
		}
		if s.Seconds > slowest.Seconds {
			slowest = s
		}
		free, untimed = free+web.Btoi(s.Bytes == 0 && !s.Incomplete), untimed+web.Btoi(s.Bytes > 0 && s.Seconds == 0)
	}
	who := text.Counted(p.Machines, "machine") + " in " + text.Counted(len(p.Sites), "site")
	if free == len(p.Sites) {
		return who + ": no download over their links"
	}
	sentence := fmt.Sprintf("%s: %s %s over their links", who, about, meter.Format(p.Bytes))
	if free > 0 {
		sentence += "; no download for " + text.Counted(free, "site")
	}
	if slowest.Seconds > 0 && len(p.Sites) > 1 {
		sentence += fmt.Sprintf("; %s takes longest, %s", slowest.Site, time.Duration(slowest.Seconds)*time.Second)
	}
	if untimed > 0 {
		sentence += "; the time is unknown for " + text.Counted(untimed, "site") + " without a rate limit or a measured rate"
	}
	return sentence
}

// warnings says which sites cannot afford an order, and what the operator can do.
func warnings(o *order, sites []api.SitePrice) (out []string) {
	by := map[string][]api.SitePrice{}
	for _, s := range sites {
		by[s.Allowance] = append(by[s.Allowance], s)
	}
	remedy := "send the files on a USB stick (redflag stick), or raise " + string(api.SettingSiteMonthlyLimit)
	if o.Kind.ChangesMachine() {
		remedy += ", or use --urgent, which overrides the data cap as rollbacks do"
	}
	if some := by[never]; some != nil {
		out = append(out, named(some)+" can never download this, because a machine needs more than the whole monthly data cap permits: "+remedy)
	}
	if some := by[waits]; some != nil {
		last := slices.MaxFunc(some, func(a, b api.SitePrice) int { return a.Until.Compare(b.Until) }).Until
		out = append(out, fmt.Sprintf("%s cannot fit this into the monthly data cap now, and will go on by %s: to begin earlier, %s", named(some), last.Format(time.DateOnly), remedy))
		if o.Plan.Expiry != 0 && time.Until(last) > time.Duration(o.Plan.Expiry) {
			out = append(out, "the rollout expires before that: use a longer --expires")
		}
	}
	if len(by[never])+len(by[waits]) > 0 && cmp.Or(len(o.Plan.Waves), len(o.Plan.RegionOrder)) > 0 {
		out = append(out, "a machine that waits because of its data cap holds up its wave, unless --success-threshold leaves room for it")
	}
	if some := by[passes]; some != nil {
		out = append(out, named(some)+" will exceed the monthly data cap, because the rollout is urgent")
	}
	if some := by[unknown]; some != nil {
		out = append(out, named(some)+" may have to wait for room in the monthly data cap, because the size of an image is not known")
	}
	return out
}

// named renders "site a" or "5 sites (a, b, c and 2 more)".
func named(sites []api.SitePrice) string {
	if len(sites) == 1 {
		return "site " + sites[0].Site
	}
	var names []string
	for _, s := range sites[:min(len(sites), maxNamed)] {
		names = append(names, s.Site)
	}
	return fmt.Sprintf("%d sites (%s)", len(sites), text.Some(names, len(sites), maxNamed))
}

// notes says what the figures assume or leave out.
func notes(o *order, machines fleet) (out []string) {
	unreported, guessed, unable, incomplete := 0, 0, 0, false
	trying := 0
	for _, m := range machines {
		unreported, incomplete = unreported+web.Btoi(m.unknown), incomplete || m.selected && m.incomplete
		guessed, unable = guessed+web.Btoi(m.guessed), unable+web.Btoi(m.lacksPrograms)
		trying += web.Btoi(m.triesLink)
	}
	if unable > 0 {
		out = append(out, "counted without deltas: "+text.Counted(unable, "machine")+" without xz-utils, or on Ubuntu without zstd; install that package")
	}
	if guessed > 0 {
		out = append(out, "counted with deltas: "+text.Counted(guessed, "machine")+" whose link is not measured yet; a fast one fetches whole files")
	}
	if trying > 0 {
		out = append(out, "not included: up to 16 MiB each for "+text.Counted(trying, "machine")+" without a neighbour, a rate limit or a data cap; a distant one measures its link with two whole packages")
	}
	if unreported > 0 {
		why := " without a complete scan"
		if o.set != nil && o.set.Upgrade != nil {
			why = " with other packages than those in the dry run"
		}
		out = append(out, "counted as needing every package: "+text.Counted(unreported, "machine")+why)
	}
	if incomplete {
		out = append(out, "not included: images whose manifests this node does not have, such as private ones that no machine has pulled yet")
	}
	if o.set != nil {
		out = append(out, "counted whole: packages without a delta, and all packages of a site whose link is fast and not metered")
	}
	switch {
	case o.Kind == api.KindRollback:
		out = append(out, "not included: files of the previous version that a machine no longer has; a rollback overrides every data cap")
	case !downloads(o.Kind):
		out = append(out, "not included: what machines fetch or send while they run this kind of command")
	}
	return out
}
