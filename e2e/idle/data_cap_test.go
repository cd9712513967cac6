package idle

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestDownloadGoesOnInTheNextPeriod(t *testing.T) {
	simulateShops(t, func(s *shops) {
		t := s.T
		midnight := time.Now().UTC().Truncate(day).Add(day)
		s.Node.Stop()
		time.Sleep(time.Until(midnight.Add(day - 90*time.Minute)))
		s.Node.Start()
		time.Sleep(time.Minute)
		midnight = midnight.Add(day)
		s.Set("", api.SettingSiteBillingDay, midnight.Format("2"))
		s.Set("", api.SettingSiteMonthlyLimit, "30MB")
		s.Set("", api.SettingAgentScan, "0s")
		s.Set("", api.SettingPublishDeltas, "0")
		s.publish("3", 20_000_000)
		s.publish("4", 20_000_000)
		kiosk, all := s.addAgent("kiosk", "harbour"), api.Selector{All: true}
		site := func() (d api.SiteDetail) {
			s.Node.Do(http.MethodGet, "/v1/sites/harbour", nil, &d)
			return d
		}
		s.install(all, "3")
		installed := s.roll(all, "4", api.Plan{})

		time.Sleep(time.Until(midnight.Add(-time.Hour - time.Second)))
		before := kiosk.Usage()
		time.Sleep(time.Hour)
		require.Equal(t, 1, site().Waiting)
		require.False(t, installed())
		require.Less(t, kiosk.Usage().Bytes, int64(30_000_000))
		waiting := kiosk.Usage().Sub(before)
		t.Logf("the link has carried %d bytes, and in the last hour %+v", kiosk.Usage().Bytes, waiting)
		require.Less(t, waiting.Bytes*24*30, int64(20_000_000), "waiting costs no more than being idle")

		within(t, 5*time.Minute, "the second version is installed", installed)
		d := site()
		require.Equal(t, midnight, d.Bill.From)
		require.InEpsilon(t, 21_000_000, d.Bill.Total, 0.05)
		require.Len(t, d.Earlier, 1)
		require.InEpsilon(t, kiosk.Usage().Bytes, d.Bill.Total+d.Earlier[0].Total, 0.05)
	})
}
