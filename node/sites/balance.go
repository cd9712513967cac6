package sites

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
)

const (
	// lowPercent is the use of an allowance from which logs and prefetches wait. The reserve for
	// polls is at most the rest.
	lowPercent = 80
	// grantLife is how long the downloads of a silent machine keep their part of the allowance.
	grantLife = 15 * time.Minute

	// These are the bytes that the upkeep of the mesh usually takes, for machines that are too new to know.
	usualPoll      = 400
	usualDailyScan = 70_000
	usualNodeDay   = 8_000_000
)

// terms are the settings of a site.
type terms struct {
	version    uint64
	limit      int64 // bytes, 0 for none
	billingDay int
	pollIdle   time.Duration
}

// termsOf returns the settings of the machine with the lowest limit, or else those of the host. A visitor's are
// meant for another site, and so are those of a machine that has left its SIM. The caller holds mu.
func (s *Sites) termsOf(st *site) *terms {
	state := s.cfg.Replica.State()
	version := state.Settings().Version
	if st.terms != nil && st.terms.version == version {
		return st.terms
	}
	chosen := state.SettingsFor(st.host().SettingsTarget)
	limit := chosen.Bytes(api.SettingSiteMonthlyLimit)
	for _, m := range st.machines {
		own := state.SettingsFor(m.SettingsTarget)
		if _, set := own.Values[api.SettingSiteMonthlyLimit]; !set || m.visits() || m.free && !st.host().free && m.label() != st.name {
			continue
		}
		if l := own.Bytes(api.SettingSiteMonthlyLimit); l > 0 && (limit == 0 || l < limit) {
			chosen, limit = own, l
		}
	}
	st.terms = &terms{version, limit, int(chosen.Int(api.SettingSiteBillingDay)), chosen.Duration(api.SettingPollIdle)}
	st.balanced = time.Time{}
	return st.terms
}

// balance is the state of a site's bill, in bytes.
type balance struct {
	limit  int64
	period period
	spent  tally
	// upkeep is what polls and nodes are expected to take beyond spent, until the end of the period.
	upkeep int64
	// running has the price of the rest of each download that has begun, by its key.
	running map[string]int64
}

// balanceOf adds up the accounts of a site. The caller holds mu.
func (s *Sites) balanceOf(st *site, now time.Time) balance {
	t := s.termsOf(st)
	b := balance{limit: t.limit, period: periodOf(dayOf(now), t.billingDay), running: map[string]int64{}}
	b.spent = s.spent(st, b.period)
	for i, name := range st.accounts() {
		a := s.accounts[name]
		if a == nil || !a.counted() || a.gone(now) {
			continue
		}
		usual := usualPoll*int64(dayLength/max(t.pollIdle, time.Second)) + usualDailyScan
		if i >= len(st.machines) {
			usual = usualNodeDay
		}
		unread := b.period.until.start().Sub(slices.MaxFunc([]time.Time{a.time(), b.period.from.start()}, time.Time.Compare))
		b.upkeep += int64(float64(a.upkeep(usual)) * float64(max(0, unread)) / float64(dayLength))
		for _, d := range a.Downloads {
			if d.Begun && now.Sub(a.time()) < grantLife {
				b.begin(d)
			}
		}
	}
	return b
}

// gone reports whether a machine has been silent for longer than any node's copy of its account can be old.
func (a *account) gone(now time.Time) bool { return now.Sub(a.time()) > idleSave+2*dayLength }

// spent adds up the traffic of a site in recent days. The caller holds mu.
func (s *Sites) spent(st *site, p period) (sum tally) {
	for _, id := range st.stays {
		if a := s.accounts[id.account]; a != nil {
			sum.addAll(a.Entries, id.stay, p)
		}
	}
	return sum
}

func (b *balance) begin(d api.LinkDownload) {
	b.running[d.Key] = max(b.running[d.Key], meter.Estimate(d.Bytes))
}

// margin is the part of the allowance above lowPercent.
func (b *balance) margin() int64 { return b.limit * (100 - lowPercent) / 100 }

func (b *balance) low() bool { return b.limit > 0 && b.spent.counts.Total() >= b.limit-b.margin() }

func (b *balance) reserve() int64 { return min(b.upkeep, b.margin()) }

// left returns the bytes for downloads, running ones included.
func (b *balance) left() int64 { return max(0, b.limit-b.reserve()-b.spent.counts.Total()) }

// free returns the bytes for new downloads.
func (b *balance) free() int64 {
	free := b.left()
	for _, estimate := range b.running {
		free = max(0, free-estimate)
	}
	return free
}

// fits reports whether a download may begin. One that a neighbour has begun costs nothing more.
func (b *balance) fits(d api.LinkDownload) bool {
	room := b.free()
	if d.Prefetch {
		room -= b.margin() - b.reserve()
	}
	rest := b.running[d.Key]
	return b.limit == 0 || meter.Estimate(d.Bytes) <= room || rest > 0 && rest <= b.left()
}
