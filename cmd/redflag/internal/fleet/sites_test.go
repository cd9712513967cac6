package fleet

import (
	"encoding/csv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// harbour is a site on the fourth day of a period that begins on the 15th.
func harbour() *api.SiteDetail {
	begin := time.Date(2025, time.March, 15, 0, 0, 0, 0, time.UTC)
	usage := func(from, until time.Time, payloads, polls int64) api.Bill {
		traffic := api.Traffic{Payloads: api.Flow{Down: payloads}, Polls: api.Flow{Up: polls}}
		return api.Bill{From: from, Until: until, Traffic: traffic, Total: payloads + polls, Saved: 3 * payloads, NoDelta: api.NoDelta{NoBase: 2}}
	}
	day := func(n int) time.Time { return begin.AddDate(0, 0, n) }
	month := func(n int) time.Time { return begin.AddDate(0, n, 0) }
	return &api.SiteDetail{
		Site: api.Site{
			Name: "harbour", Region: "eu", Machines: 4, Online: 3, Uncounted: 1, Lacks: api.SiteLacks{Versions: 2, Unknown: 1},
			Conditions:    map[api.ConditionCode]int{api.ConditionUpToDate: 3, api.ConditionUnknown: 1},
			DownloadLimit: 2e6, UploadLimit: api.Unlimited, Rate: 1_912_345, Bill: usage(begin, month(1), 1700e6, 2e6), Forecast: 1730e6,
			MonthlyLimit: 2e9, Reserve: 48e6, Left: 250e6, Waiting: 2, Warnings: []string{"two\x1b[2K networks"},
		},
		Days:    []api.Bill{usage(day(0), day(1), 1700e6, 1e6), usage(day(1), day(2), 0, 0), usage(day(2), day(3), 0, 0), usage(day(3), day(4), 0, 1e6)},
		Earlier: []api.Bill{usage(month(-1), begin, 400e6, 0), usage(month(-2), month(-1), 800e6, 0)},
	}
}

func TestSiteRow(t *testing.T) {
	row := siteRow(&harbour().Site)
	require.Len(t, row, len(siteColumns))
	require.Equal(t, []string{
		"harbour", "eu", "3 of 4", "unknown: 1, up to date: 3", "2mbit down", "1.91mbit", "1.7 GB", "1.73 GB", "85 % of 2 GB", "5.1 GB",
		"version missing on 2, 2 waiting, 1 not counted, 1 warning",
	}, row)
}

func TestSiteText(t *testing.T) {
	var out strings.Builder
	require.NoError(t, printSite(&out, harbour()))
	for _, line := range []string{
		`period +2025-03-15 to 2025-04-14 \(UTC\)`,
		`data cap +85 % of 2 GB used, 250 MB left for downloads, 48 MB reserved so that agents can still contact a node`,
		`waiting +downloads for 2 machines would exceed the data cap, so they are on hold until 2025-04-15 .*`,
		`warning +two \[2K networks`,
		`no delta +the earlier version is missing or changed \(2\)`,
		`polls +0 B +2 MB +0 %`,
		`2025-03-15 +5.1 GB +1.7 GB +#{40}`,
		`2025-03-16 to 2025-03-17 +0 B +0 B *`,
		`2025-03-18 +0 B +1 MB +#`,
		`2025-02-15 to 2025-03-14 +1.2 GB +400 MB +#{20}`,
		`Not counted: .*`,
	} {
		require.Regexp(t, "(?m)^"+line+"$", out.String())
	}
}

func TestSitesCSV(t *testing.T) {
	s := harbour()
	s.Name = "=1+1"
	var list, history strings.Builder
	require.NoError(t, printSitesCSV(&list, []api.Site{s.Site}))
	require.NoError(t, printHistoryCSV(&history, s))

	sites := columnsOfCSV(t, list.String())
	require.Equal(t, []string{"'=1+1"}, sites["site"], "a spreadsheet must not run a name")
	require.Equal(t, []string{"1700000000"}, sites["payloads_down"])
	require.Equal(t, []string{"2000000"}, sites["polls_up"])
	require.Equal(t, []string{"2025-02-14", "2025-03-14", "2025-03-15", "2025-03-16", "2025-03-17", "2025-03-18"}, columnsOfCSV(t, history.String())["last_day"])
}

func columnsOfCSV(t *testing.T, file string) map[string][]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(file)).ReadAll()
	require.NoError(t, err)
	columns := map[string][]string{}
	for _, row := range rows[1:] {
		for i, name := range rows[0] {
			columns[name] = append(columns[name], row[i])
		}
	}
	return columns
}
