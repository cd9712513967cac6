package estimates

import (
	"cmp"
	"math"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/net/meter"
	"redflag/node/deltas"
)

// The values of api.SitePrice.Allowance.
const (
	never   = "never"
	waits   = "waits"
	passes  = "passes"
	unknown = "unknown"
	fits    = "fits"
)

// estimate sums up what the machines of each site need.
func (all fleet) estimate(o *order, sites []api.SiteDetail) api.Price {
	out := api.Price{Sites: []api.SitePrice{}}
	var wasting []api.SitePrice
	for i := range sites {
		if s := all.estimateOf(o, &sites[i]); s.Machines > 0 {
			out.Sites, out.Machines, out.Bytes = append(out.Sites, s), out.Machines+s.Machines, out.Bytes+s.Bytes
			if sites[i].Copies > 1 {
				wasting = append(wasting, s)
			}
		}
	}
	trouble := func(s api.SitePrice) int { return slices.Index([]string{unknown, passes, waits, never}, s.Allowance) }
	slices.SortFunc(out.Sites, func(a, b api.SitePrice) int {
		return cmp.Or(trouble(b)-trouble(a), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(a.Site, b.Site))
	})
	out.Summary, out.Warnings, out.Notes = summary(&out), warnings(o, out.Sites), notes(o, all)
	if len(wasting) > 0 && downloads(o.Kind) {
		out.Notes = append(out.Notes, "counted with several copies: "+named(wasting)+", whose machines did not share their last download; redflag sites show NAME says why")
	}
	return out
}

// addVoter notes that a site has a voting node. That fetches everything, so nothing waits for the allowance.
func (all fleet) addVoter(site *api.SiteDetail) {
	site.MonthlyLimit = 0
	for _, id := range site.Agents {
		if m := all[id]; m != nil {
			m.besideVoter = true
		}
	}
}

func (all fleet) estimateOf(o *order, site *api.SiteDetail) api.SitePrice {
	out := api.SitePrice{Site: site.Name, Measured: site.Rate > 0}
	var machines []*machine
	for _, id := range site.Agents {
		if m := all[id]; m != nil {
			machines = append(machines, m)
			if m.selected {
				out.Machines, out.Incomplete, out.Bytes = out.Machines+1, out.Incomplete || m.incomplete, out.Bytes+m.talk
			}
		}
	}
	out.Rate = site.DownloadLimit.Lower(site.Rate).Lower(sumOfRateLimits(machines))
	total, largest := crossing(machines, &site.Site, out.Rate)
	if site.Copies > 1 {
		total, largest = withCopies(total, machines, &site.Site, out.Rate)
	}
	out.Bytes += meter.Estimate(total)
	if out.Rate > 0 {
		out.Seconds = int64(math.Ceil(float64(out.Bytes) / out.Rate.BytesPerSecond()))
	}
	if site.MonthlyLimit > 0 {
		afford(&out, o, &site.Site, meter.Estimate(largest))
	}
	return out
}

// sumOfRateLimits returns the rate that the machines which download may use together.
func sumOfRateLimits(machines []*machine) (sum api.Rate) {
	for _, m := range machines {
		if len(m.needs) == 0 {
			continue
		}
		if m.limit == api.Unlimited {
			return api.Unlimited
		}
		sum += m.limit
	}
	return sum
}

// download is the ways in which the machines of a site would get one file.
type download struct {
	*file
	wholes int                   // the machines that can use no delta
	deltas map[deltas.Step]int64 // the sizes of those that the others can use
}

// size returns what the site pays. It never pays for the whole file and a delta, and the neighbours copy a package, a
// list or a layer from the one machine that has rebuilt it. Which machine asks first is not known, so the dearest counts.
func (d *download) size() (sum int64) {
	if d.wholes > 0 {
		return d.cost(d.file.size, d.wholes)
	}
	for _, size := range d.deltas {
		if d.payload {
			sum += size
		} else {
			sum = max(sum, d.cost(size, 1))
		}
	}
	return sum
}

// cost returns the bytes for a download of the file, or of a delta to it, by some machines at once.
func (f *file) cost(size int64, machines int) int64 {
	if f.payload { // it is the only one
		return size
	}
	return size + meter.PerFile(size, machines)
}

// crossing returns the bytes that cross the link of a site, and the most that one machine needs of them.
func crossing(machines []*machine, site *api.Site, rate api.Rate) (total, largest int64) {
	inside, neededBy, downloads := map[string]bool{}, map[string]*machine{}, map[string]*download{}
	for _, m := range machines {
		for _, sum := range m.has {
			inside[sum] = inside[sum] || m.online
		}
	}
	for _, m := range machines {
		own := int64(0)
		for _, f := range m.needs {
			if inside[f.Result] || neededBy[f.Result] == m { // images share layers
				continue
			}
			if neededBy[f.Result] = m; downloads[f.Result] == nil {
				downloads[f.Result] = &download{file: f, deltas: map[deltas.Step]int64{}}
			}
			choice := m.choice(site, rate)
			delta := f.deltas.Of(m.formFor(f, choice))
			if d := downloads[f.Result]; m.usesDelta(f, delta, choice, site) {
				d.deltas[f.Step] = max(d.deltas[f.Step], delta)
				own += f.cost(delta, 1)
				m.triesLink = m.triesLink || m.mayTryLink(f, choice, site)
			} else {
				d.wholes, own = d.wholes+1, own+f.cost(f.size, 1)
			}
		}
		largest = max(largest, own)
	}
	for _, d := range downloads {
		total += d.size()
	}
	return total, largest
}

// withCopies is crossing for a site that pays for several copies. The total lies between shared, which is one copy, and a
// copy for each machine.
func withCopies(shared int64, machines []*machine, site *api.Site, rate api.Rate) (total, largest int64) {
	var separate int64
	for _, m := range machines {
		own, _ := crossing([]*machine{m}, site, rate)
		separate += own
		largest = max(largest, own)
	}
	part := (site.Copies - 1) / float64(site.Machines-1)
	return shared + int64(part*float64(separate-shared)), largest
}

// choice returns the facts of the agent's mirror, as far as nodes know them.
func (m *machine) choice(site *api.Site, rate api.Rate) deltaproto.Choice {
	return deltaproto.Choice{
		Mode: m.deltas, Metered: m.metered || site.MonthlyLimit > 0 || len(site.Nodes) > 0, Speed: rate.BytesPerSecond(),
		Memory: rebuild.OwnMemory,
	}
}

// formFor predicts the form of the machine's delta to a file.
func (m *machine) formFor(f *file, choice deltaproto.Choice) deltaproto.Form {
	switch {
	case !f.payload:
		return m.form
	case choice.PrefersCompact(f.decoded, f.deltas.Of(deltaproto.Quick)-f.deltas.Of(deltaproto.Compact)):
		return deltaproto.Compact
	}
	return deltaproto.Quick
}

// usesDelta predicts whether the machine takes a delta of some bytes.
func (m *machine) usesDelta(f *file, delta int64, choice deltaproto.Choice, site *api.Site) bool {
	if delta <= 0 || delta >= f.size || m.lacksPrograms && f.rebuild == rebuild.TimeWithProgram || m.besideVoter && f.rebuild > 0 {
		return false
	}
	if f.rebuild == 0 || choice.Pays(f.size, f.size-delta, f.rebuild) {
		return true
	}
	choice.Speed = 0 // an agent takes its link for slow until a download shows otherwise
	guess := site.Rate == 0 && choice.Pays(f.size, f.size-delta, f.rebuild)
	m.guessed = m.guessed || guess
	return guess
}

// mayTryLink reports whether the machine may download a file whole to measure its link, as agent/fetch/link_trial.go does.
// That also depends on its distance and on what it has downloaded since its start, which nodes do not know.
func (m *machine) mayTryLink(f *file, choice deltaproto.Choice, site *api.Site) bool {
	isPackage := f.pkg.Name != ""
	hasRateLimit := site.DownloadLimit.Lower(m.limit) != api.Unlimited
	return isPackage && deltaproto.MeasuresLink(f.size) && site.Machines == 1 && !hasRateLimit && !choice.CountsBytes()
}

// room returns the bytes that downloads may use now, and in a whole period. Prefetches leave the margin of the allowance,
// and other downloads the reserve for polls, which is at most that margin.
func room(site *api.Site, prefetch bool) (now, period int64) {
	if prefetch {
		return max(0, site.Left+site.Reserve-site.Margin), site.MonthlyLimit - site.Margin
	}
	rest := max(time.Until(site.Bill.Until), time.Hour) // Reserve is for this time
	reserve := float64(site.Reserve) * site.Bill.Until.Sub(site.Bill.From).Hours() / rest.Hours()
	return site.Left, site.MonthlyLimit - min(site.Margin, int64(reserve))
}

// afford compares a price with the allowance of its site. A machine begins only when all its files fit,
// and largest is the price of the machine that needs most.
func afford(estimate *api.SitePrice, o *order, site *api.Site, largest int64) {
	left, period := room(site, !o.Kind.ChangesMachine())
	switch estimate.Left = left; {
	case estimate.Bytes <= left && estimate.Incomplete:
		estimate.Allowance = unknown
	case estimate.Bytes <= left:
		estimate.Allowance = fits
	case o.Plan.Urgent:
		estimate.Allowance = passes
	case largest > period:
		estimate.Allowance = never
	default:
		estimate.Allowance, estimate.Until = waits, laterEnd(&site.Bill, int((estimate.Bytes-left-1)/period))
	}
}

// laterEnd returns the end of the period that is some months after that of a bill.
func laterEnd(b *api.Bill, months int) time.Time {
	if months == 0 {
		return b.Until
	}
	last := b.Until.AddDate(0, months+1, -b.Until.Day()) // of that month
	return last.AddDate(0, 0, min(0, max(b.From.Day(), b.Until.Day())-last.Day()))
}
