package fleet

import (
	"io"
	"slices"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/net/meter"
)

func printSitesCSV(w io.Writer, sites []api.Site) error {
	return cli.PrintCSV(w, sites, func(r *cli.Row, s api.Site) {
		addUsage(r, s.Name, s.Bill)
		r.Add("forecast", s.Forecast)
		r.Add("monthly_limit", s.MonthlyLimit)
		r.Add("left", s.Left)
		r.Add("region", s.Region)
		r.Add("machines", s.Machines)
		r.Add("online", s.Online)
		r.Add("uncounted", s.Uncounted)
		r.Add("waiting", s.Waiting)
		r.Add("lacks_versions", s.Lacks.Versions)
		r.Add("lacks_updates", s.Lacks.Updates)
		r.Add("lacks_security", s.Lacks.Security)
		r.Add("lacks_unknown", s.Lacks.Unknown)
		r.Add("download_limit", s.DownloadLimit)
		r.Add("upload_limit", s.UploadLimit)
		r.Add("rate_bits_per_second", int64(s.Rate))
		r.Add("warnings", strings.Join(s.Warnings, " | "))
		r.Add("conditions", cli.ConditionCounts(s.Conditions))
	})
}

// printHistoryCSV prints the oldest bill first. No day is in two rows, so that columns can be added up.
func printHistoryCSV(w io.Writer, s *api.SiteDetail) error {
	usages := slices.Concat(s.Earlier, s.Days)
	slices.Reverse(usages[:len(s.Earlier)])
	return cli.PrintCSV(w, usages, func(r *cli.Row, b api.Bill) { addUsage(r, s.Name, b) })
}

func addUsage(r *cli.Row, site string, b api.Bill) {
	r.Add("site", site)
	r.Add("first_day", date(b.From))
	r.Add("last_day", lastDay(b))
	r.Add("total", b.Total)
	r.Add("saved", b.Saved)
	for purpose, f := range meter.Flows(b.Traffic) {
		r.Add(purpose+"_down", f.Down)
		r.Add(purpose+"_up", f.Up)
	}
}
