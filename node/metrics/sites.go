package metrics

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"redflag/api"
	"redflag/internal/net/meter"
)

// usagePause, times the number of machines, is how long scrapes reuse the bills. That keeps their
// share of the processor the same for every size of fleet.
const usagePause = time.Millisecond

var (
	descSiteUsed      = desc("site_used_bytes", "Bytes over the link of a site in its billing period, headers included, down and up for each purpose: payloads, packages, images, polls and cluster.", "site", "purpose", "direction")
	descSiteForecast  = desc("site_forecast_bytes", "Bytes that a site is expected to have used at the end of its billing period.", "site")
	descSiteSaved     = desc("site_saved_bytes", "Bytes that sharing and deltas have saved a site in its billing period.", "site")
	descSiteDataCap   = desc("site_allowance_bytes", "The setting site.monthly_limit; +Inf without a monthly data cap, and for the site other.", "site")
	descSiteWaiting   = desc("site_waiting_machines", "Machines with a download that does not fit into the monthly data cap of their site.", "site")
	descSiteUncounted = desc("site_uncounted_machines", "Machines whose traffic is missing from the data usage of their site.", "site")
)

// siteCollector reads the bills of sites.
type siteCollector struct {
	usages func() []api.Site

	mu     sync.Mutex
	values map[siteSeries]float64
	until  time.Time
}

// siteSeries identifies a time series. Only descSiteUsed has a purpose and a direction.
type siteSeries struct {
	desc                     *prometheus.Desc
	site, purpose, direction string
}

// Describe implements prometheus.Collector.
func (*siteCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descSiteUsed, descSiteForecast, descSiteSaved, descSiteDataCap, descSiteWaiting, descSiteUncounted} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *siteCollector) Collect(out chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !time.Now().Before(c.until) {
		c.refresh()
	}
	g := gauges{out}
	for s, v := range c.values {
		if s.desc == descSiteUsed {
			g.set(s.desc, v, s.site, s.purpose, s.direction)
		} else {
			g.set(s.desc, v, s.site)
		}
	}
}

// refresh names the sites that are nearest to their allowance, and then those with the most traffic.
func (c *siteCollector) refresh() {
	all := c.usages()
	share := func(s *api.Site) float64 { return float64(s.Bill.Total) / dataCap(s) }
	slices.SortFunc(all, func(a, b api.Site) int {
		return cmp.Or(cmp.Compare(share(&b), share(&a)), cmp.Compare(b.Bill.Total, a.Bill.Total), cmp.Compare(a.Name, b.Name))
	})
	c.values, c.until = map[siteSeries]float64{}, time.Now()
	c.add(&api.Site{Name: api.MetricOther})
	for i, s := range all {
		if i >= maxSites || s.Bill.Total == 0 {
			s.Name = api.MetricOther
		}
		c.add(&s)
		c.until = c.until.Add(time.Duration(s.Machines) * usagePause)
	}
}

func (c *siteCollector) add(s *api.Site) {
	for purpose, f := range meter.Flows(s.Bill.Traffic) {
		c.values[siteSeries{descSiteUsed, s.Name, purpose, "down"}] += float64(f.Down)
		c.values[siteSeries{descSiteUsed, s.Name, purpose, "up"}] += float64(f.Up)
	}
	add := func(d *prometheus.Desc, v float64) { c.values[siteSeries{desc: d, site: s.Name}] += v }
	add(descSiteForecast, float64(s.Forecast))
	add(descSiteSaved, float64(s.Bill.Saved))
	add(descSiteDataCap, dataCap(s))
	add(descSiteWaiting, float64(s.Waiting))
	add(descSiteUncounted, float64(s.Uncounted))
}

func dataCap(s *api.Site) float64 { return cmp.Or(float64(s.MonthlyLimit), math.Inf(1)) }
