package metrics

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestManySitesHaveFewSeries(t *testing.T) {
	site := func(name string, used, limit int64) api.Site {
		return api.Site{Name: name, Machines: 5, MonthlyLimit: limit, Bill: api.Bill{Total: used, Traffic: api.Traffic{Images: api.Flow{Up: used}}}}
	}
	sites := []api.Site{site("ship", 9, 10), site("warehouse", 500, 0), site(api.MetricOther, 200, 0)}
	for i := range 2000 {
		sites = append(sites, site(fmt.Sprint("shop-", i), 100, 0))
	}
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(&siteCollector{usages: func() []api.Site { return slices.Clone(sites) }})
		page := scrape(t, registry)
		require.Equal(t, maxSites, strings.Count(page, "redflag_site_saved_bytes{"))
		require.Contains(t, page, `redflag_site_allowance_bytes{site="ship"} 10`+"\n")
		require.Contains(t, page, `redflag_site_allowance_bytes{site="warehouse"} +Inf`)
		require.Contains(t, page, fmt.Sprintln(`redflag_site_used_bytes{direction="up",purpose="images",site="other"}`, 200+100*(len(sites)-maxSites)))

		sites[0].Waiting = 3
		require.Equal(t, page, scrape(t, registry), "the bills are reused")
		time.Sleep(11 * time.Second)
		require.Contains(t, scrape(t, registry), `redflag_site_waiting_machines{site="ship"} 3`)
	})
}

func scrape(t *testing.T, g prometheus.Gatherer) string {
	t.Helper()
	families, err := g.Gather()
	require.NoError(t, err)
	var page strings.Builder
	for _, f := range families {
		_, err := expfmt.MetricFamilyToText(&page, f)
		require.NoError(t, err)
	}
	return page.String()
}
