package demo

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
)

// MeteredSite is the site that gets the second version, and an allowance.
const MeteredSite = "island-ferry"

// usedPercent is how much of its allowance MeteredSite has used, at least. An event opens at 80.
const usedPercent = 81

// siteOf has the name of each region's site.
var siteOf = map[string]string{"eu-west": "harbour-shop", "us-east": "airport-kiosks", "ap-south": MeteredSite}

var meteredLabels = map[string]string{"site": MeteredSite}

// showSites gives MeteredSite an allowance that it has nearly used, and adds the bills to the summary.
func (m *Mesh) showSites(ctx context.Context, s *Summary) (err error) {
	if err := m.setDataCap(ctx); err != nil {
		return err
	}
	s.Sites, err = api.List[api.Site](ctx, m.client, "/v1/sites", nil, 0)
	return err
}

// setDataCap also slows the polls down, and lets the billing periods end tomorrow night: a month of
// polls every second would dwarf the payload in every forecast.
func (m *Mesh) setDataCap(ctx context.Context) error {
	billingDay := strconv.Itoa(time.Now().UTC().AddDate(0, 0, 2).Day())
	if err := m.set(ctx, api.SettingsLayer{}, settings{api.SettingSiteBillingDay: billingDay, api.SettingPollIdle: "5s"}); err != nil {
		return err
	}
	var site api.SiteDetail
	if err := m.client.Do(ctx, http.MethodGet, "/v1/sites/"+MeteredSite, nil, &site); err != nil {
		return err
	}
	limit := roundDown(site.Bill.Total * 100 / usedPercent)
	m.Say("site %s has used %s of data so far; the demo now gives it a monthly data cap of %s", MeteredSite, meter.Format(site.Bill.Total), meter.Format(limit))
	return m.set(ctx, api.SettingsLayer{Kind: api.LayerLabel, Labels: meteredLabels},
		settings{api.SettingSiteMonthlyLimit: fmt.Sprintf("%dB", limit), api.SettingPollIdle: "1m"})
}

// roundDown keeps the first two digits of n.
func roundDown(n int64) int64 {
	if n < 100 {
		return n
	}
	return 10 * roundDown(n/10)
}
