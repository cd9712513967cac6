package estimates

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/net/meter"
	"redflag/node/deltas"
	"redflag/node/replica/replicatest"
)

const mb = 1_000_000

var (
	// With headers, app costs 26 MB, and its deltas 1.3 and 2.6 MB.
	app = api.Artifact{Name: "app", Version: "3", SHA256: "app-3", Length: 24 * mb, Deltas: []api.Delta{
		{FromVersion: "2", Length: 1.2 * mb}, {FromVersion: "1", Length: 2.4 * mb},
	}}
	usage = api.Bill{From: time.Now().UTC().AddDate(0, 0, -15), Until: time.Now().UTC().AddDate(0, 0, 15)}
)

func install() *order {
	return &order{CreateRolloutRequest: api.CreateRolloutRequest{Kind: api.KindInstall}, payload: app}
}

func with(version string) *machine { return &machine{selected: true, online: true, version: version} }

// in returns the price for a site that has all machines.
func (all fleet) in(site api.Site, o *order) api.SitePrice {
	site.Bill, site.Margin = usage, site.MonthlyLimit/5
	detail := api.SiteDetail{Site: site}
	for id := range all {
		detail.Agents = append(detail.Agents, id)
	}
	return all.estimateOf(o, &detail)
}

func TestASitePaysForEachDownloadOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		machines fleet
		want     int64
	}{
		"new machines":          {fleet{"a": with(""), "b": with("0.9")}, 26 * mb},
		"one delta":             {fleet{"a": with("2"), "b": with("2"), "unselected": {}}, 1.3 * mb},
		"two deltas":            {fleet{"a": with("2"), "b": with("1")}, 3.9 * mb},
		"installed":             {fleet{"a": {selected: true, version: "3"}}, 0},
		"a neighbour has it":    {fleet{"a": with(""), "b": {online: true, version: "3"}}, 0},
		"that neighbour is off": {fleet{"a": with(""), "b": {version: "3"}}, 26 * mb},
	} {
		tc.machines.needPayload(&app, "app.bin")
		require.Equal(t, tc.want, tc.machines.in(api.Site{}, install()).Bytes, name)
	}
}

func TestASiteThatDoesNotSharePaysForEachCopy(t *testing.T) {
	for name, tc := range map[string]struct {
		machines fleet
		copies   float64
		want     int64
	}{
		"all apart":          {fleet{"a": with(""), "b": with(""), "c": with("")}, 3, 78 * mb},
		"two groups":         {fleet{"a": with(""), "b": with(""), "c": with("")}, 2, 52 * mb},
		"one is selected":    {fleet{"a": with(""), "b": {}, "c": {}}, 3, 26 * mb},
		"delta and whole":    {fleet{"a": with(""), "b": with("2")}, 2, 27.3 * mb},
		"a neighbour has it": {fleet{"a": with(""), "b": {online: true, version: "3"}}, 2, 26 * mb},
	} {
		tc.machines.needPayload(&app, "app.bin")
		require.Equal(t, tc.want, tc.machines.in(api.Site{Machines: len(tc.machines), Copies: tc.copies}, install()).Bytes, name)
	}
}

func TestSlowRebuildsAreForThinOrLimitedLinks(t *testing.T) {
	all := fleet{"a": with("2")}
	all.needPayload(&app, "app.tar.xz")
	require.EqualValues(t, 1.3*mb, all.in(api.Site{}, install()).Bytes, "the agent tries the delta on a link that it does not know")
	require.EqualValues(t, 26*mb, all.in(api.Site{Rate: 100e6}, install()).Bytes)
	require.EqualValues(t, 1.3*mb, all.in(api.Site{Rate: 256e3}, install()).Bytes)
	require.EqualValues(t, 1.3*mb, all.in(api.Site{Rate: 100e6, MonthlyLimit: mb}, install()).Bytes)
	all["a"].deltas = api.DeltasNever
	require.EqualValues(t, 26*mb, all.in(api.Site{Rate: 256e3}, install()).Bytes)
}

func TestNoteNamesTheLinkTrial(t *testing.T) {
	alone := api.Site{Machines: 1}
	for name, tc := range map[string]struct {
		site    api.Site
		machine machine
		want    bool
	}{
		"alone":             {site: alone, want: true},
		"measured earlier":  {site: api.Site{Machines: 1, Rate: 256e3}, want: true},
		"with a neighbour":  {site: api.Site{Machines: 2}},
		"data cap":          {site: api.Site{Machines: 1, MonthlyLimit: 100 * mb}},
		"limit of the site": {site: api.Site{Machines: 1, DownloadLimit: 256e3}},
		"limit of its own":  {site: alone, machine: machine{limit: 256e3}},
		"metered":           {site: alone, machine: machine{metered: true}},
		"always deltas":     {site: alone, machine: machine{deltas: api.DeltasAlways}},
		"never deltas":      {site: alone, machine: machine{deltas: api.DeltasNever}},
	} {
		f := packageFile(&api.PatchPackage{Name: "shop", Content: api.Content{SHA256: "shop-2", Size: 4 * mb}}, "1")
		f.deltas = deltas.FormSizes{deltaproto.Quick: mb / 10}
		tc.machine.selected = true
		tc.machine.need(f)
		all := fleet{"a": &tc.machine}
		all.in(tc.site, install())
		require.Equal(t, tc.want, strings.Contains(strings.Join(notes(install(), all), "\n"), "16 MiB"), name)
	}
}

func TestTheLowestRateDecidesTheTime(t *testing.T) {
	all := fleet{"a": with(""), "b": with("")}
	all.needPayload(&app, "app.bin")
	require.Zero(t, all.in(api.Site{}, install()).Seconds)
	require.EqualValues(t, 26, all.in(api.Site{DownloadLimit: 8e6}, install()).Seconds)
	require.EqualValues(t, 52, all.in(api.Site{DownloadLimit: 8e6, Rate: 4e6}, install()).Seconds)
	all["a"].limit, all["b"].limit = 1e6, 1e6
	require.EqualValues(t, 104, all.in(api.Site{DownloadLimit: 8e6, Rate: 4e6}, install()).Seconds)
}

func TestWhoCanAffordIt(t *testing.T) {
	all, urgent, prefetch := fleet{"a": with("")}, install(), install()
	urgent.Plan.Urgent, prefetch.Kind = true, api.KindPrefetchPatches
	all.needPayload(&app, "app.bin")
	for i, tc := range []struct {
		limit, left int64
		order       *order
		want        string
	}{
		{0, 0, install(), ""},
		{50 * mb, 26 * mb, install(), fits},
		{50 * mb, 26*mb - 1, install(), waits},
		{50 * mb, 26 * mb, prefetch, waits},
		{27.5 * mb, 25 * mb, install(), never}, // the polls of a whole period take 2 MB
		{26 * mb, 0, urgent, passes},
	} {
		got := all.in(api.Site{MonthlyLimit: tc.limit, Left: tc.left, Reserve: mb}, tc.order)
		require.Equal(t, tc.want, got.Allowance, i)
		require.Equal(t, tc.want == waits, got.Until.Equal(usage.Until), i)
	}
}

func TestOnlyLackingPackagesCount(t *testing.T) {
	approved := func(name, version, arch string, size int64) api.PatchPackage {
		return api.PatchPackage{Name: name, Version: version, Arch: arch, Content: api.Content{SHA256: name + version + arch, Size: size}}
	}
	set := &api.PatchSet{Packages: []api.PatchPackage{
		approved("libssl3", "3.5.1-1", "amd64", 12), approved("libssl3", "3.0.17-1~deb12u2", "arm64", 120),
		approved("libssl3", "3.0.17-1~deb12u2", "amd64", 1200), approved("tzdata", "2025b-0+deb12u2", "all", 12000),
	}}
	r := replicatest.New(t)
	scan := func(agent string, updates ...api.PackageUpdate) {
		r.Scan(agent, api.Inventory{Manager: "apt", Updates: updates})
	}
	ssl := func(installed, candidate string) api.PackageUpdate {
		return api.PackageUpdate{Name: "libssl3", Arch: "amd64", Installed: installed, Candidate: candidate}
	}
	scan("behind", ssl("3.0.15-1~deb12u1", "3.0.17-1~deb12u2"), api.PackageUpdate{Name: "vim", Arch: "amd64", Installed: "1", Candidate: "2"})
	scan("moved-on", ssl("3.0.15-1~deb12u1", "3.0.18-1~deb12u1"))
	scan("patched", ssl("3.0.17-1~deb12u2", "3.0.18-1~deb12u1"))
	scan("holds", api.PackageUpdate{Name: "tzdata", Arch: "all", Installed: "2024b-0+deb12u1", Candidate: "2025b-0+deb12u2", Held: true})
	perFile := meter.PerFile(1, 1)
	ssl64 := meter.Estimate(1200 + perFile)
	for agent, want := range map[string]int64{"behind": ssl64, "moved-on": ssl64, "patched": 0, "holds": 0, "unscanned": meter.Estimate(13_332 + 4*perFile)} {
		all := fleet{agent: with("")}
		all.needPackages(set, r.State().EachScan)
		require.Equal(t, want, all.in(api.Site{}, install()).Bytes, agent)
		require.Equal(t, agent == "unscanned", all[agent].unknown, agent)
	}

	scan("waits", api.PackageUpdate{Name: "tzdata", Arch: "all", Installed: "2024b-0+deb12u1", Candidate: "2025b-0+deb12u2", NeedsExcluded: "libssl*"})
	for agent, want := range map[string]int64{"behind": 0, "waits": 0, "unscanned": meter.Estimate(12_000 + perFile)} {
		all := fleet{agent: with("")}
		all[agent].excluded = []string{"libssl*"}
		all.needPackages(set, r.State().EachScan)
		require.Equal(t, want, all.in(api.Site{}, install()).Bytes, "%s, with an exclusion", agent)
	}
}

func TestOnlyNewLayersCount(t *testing.T) {
	signed := map[string]api.TargetCustom{}
	for _, v := range []string{"2", "3"} {
		signed[v] = api.TargetCustom{Install: &api.Install{Images: []string{"registry.example.org/shop/web@sha256:" + strings.Repeat(v, 64)}}}
	}
	layers := func(image api.ImageObject, arch string) []api.Content {
		if arch == "riscv64" {
			return nil
		}
		return []api.Content{{SHA256: "debian", Size: 48 * mb}, {SHA256: image.SHA256(), Size: 12 * mb}}
	}
	all := fleet{"old": with("2"), "new": with(""), "rare": {selected: true, arch: "riscv64"}}
	all.needImages(install(), signed, layers)
	site := api.Site{MonthlyLimit: 100 * mb, Left: 90 * mb}
	require.InDelta(t, 65*mb, fleet{"a": all["new"]}.in(site, install()).Bytes, 0.2*mb)
	require.Equal(t, never, fleet{"a": all["new"]}.in(api.Site{MonthlyLimit: 60 * mb}, install()).Allowance, "although each layer would fit")
	got := all.in(site, install())
	require.InDelta(t, 13*mb, got.Bytes, 0.2*mb)
	require.Equal(t, unknown, got.Allowance)

	all["old"].needs[0].deltas = quick(1.2 * mb)
	require.InDelta(t, 1.3*mb, fleet{"a": all["old"]}.in(site, install()).Bytes, 0.2*mb)
	site.Nodes = []string{"n2"}
	require.InDelta(t, 1.3*mb, fleet{"a": all["old"]}.in(site, install()).Bytes, 0.2*mb)
	all["old"].besideVoter = true
	require.InDelta(t, 13*mb, fleet{"a": all["old"]}.in(site, install()).Bytes, 0.2*mb)
}

func TestASitePaysForOneWayToAPackage(t *testing.T) {
	from := func(version string, delta int64) *machine {
		return &machine{selected: true, needs: []*file{{Step: deltas.Step{Result: "libc6", Version: version}, size: 12 * mb, deltas: quick(delta)}}}
	}
	require.InDelta(t, 0.65*mb, fleet{"a": from("1", 0.6*mb), "b": from("2", 0.3*mb)}.in(api.Site{}, install()).Bytes, 0.01*mb)
	require.InDelta(t, 13.16*mb, fleet{"a": from("1", 0.6*mb), "b": from("0", 0), "c": from("0", 0)}.in(api.Site{}, install()).Bytes, 0.01*mb)
}

func TestAMeteredMachineTakesTheDeltaOnAFastLink(t *testing.T) {
	all := fleet{"a": with("2")}
	all["a"].metered = true
	all.needPayload(&app, "app.tar.xz")
	require.NotZero(t, all["a"].needs[0].rebuild)
	require.EqualValues(t, 1.3*mb, all.in(api.Site{Rate: 100e6}, install()).Bytes)
}

func TestTwoThousandSitesInFewWords(t *testing.T) {
	all, sites := fleet{}, []api.SiteDetail{}
	for i := range 2000 {
		s := api.SiteDetail{Site: api.Site{Name: fmt.Sprint("shop-", i), Bill: usage}}
		if i >= 1500 {
			s.MonthlyLimit, s.Margin, s.Rate = 50*mb, 10*mb, 1e6
		}
		for till := range 5 {
			id := fmt.Sprint(s.Name, "-", till)
			all[id], s.Agents = with(""), append(s.Agents, id)
		}
		sites = append(sites, s)
	}
	sites[1999].MonthlyLimit, sites[1999].Margin, all["shop-0-0"].version = mb, mb/5, app.Version
	all.needPayload(&app, "app.bin")
	estimate := all.estimate(install(), sites)
	require.Equal(t, "10000 machines in 2000 sites: about 52 GB over their links; no download for 1 site; shop-1999 takes longest, 3m28s; "+
		"the time is unknown for 1499 sites without a rate limit or a measured rate", estimate.Summary)
	require.Equal(t, "shop-1999", estimate.Sites[0].Site)
	require.Len(t, estimate.Warnings, 2)
	require.Contains(t, estimate.Warnings[0], "site shop-1999 can never download this")
	require.Contains(t, estimate.Warnings[1], "499 sites (shop-1500, shop-1501, shop-1502 and 496 more) cannot fit this into the monthly data cap now, and will go on by "+usage.Until.Format(time.DateOnly))
}

func TestRemovedNodeDoesNotVote(t *testing.T) {
	require.False(t, (&Estimates{Replica: replicatest.New(t).Replica}).votes("removed"))
}

func TestStalledSurveyLeavesTimeForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &order{patience: warningTime}
		for range 2 {
			began := time.Now()
			o.survey(t.Context(), func(ctx context.Context) { <-ctx.Done() })
			require.Equal(t, warningTime, time.Since(began))
		}
	})
}

func TestAMachineWithoutXzPaysForWholePackages(t *testing.T) {
	r := replicatest.New(t)
	installed := map[string][]string{"server": {"dpkg", "xz-utils"}, "minimal": {"dpkg", "zstd"}, "ubuntu": {"dpkg", "xz-utils", "ubuntu-keyring"}, "unlisted": nil}
	for agent, want := range map[string]float64{"server": 0.65 * mb, "minimal": 13.08 * mb, "ubuntu": 13.08 * mb, "unlisted": 0.65 * mb} {
		r.Scan(agent, api.Inventory{Manager: "apt", Updates: []api.PackageUpdate{{Name: "libc6", Arch: "amd64", Installed: "1", Candidate: "2"}}})
		all := fleet{agent: {selected: true, needs: []*file{{size: 12 * mb, deltas: quick(0.6 * mb), rebuild: rebuild.TimeWithProgram}}}}
		all.findCompressors(r.State().EachScan, func(agent, name, _ string) string {
			return map[bool]string{true: "1"}[slices.Contains(installed[agent], name)]
		})
		require.InDelta(t, want, all.in(api.Site{}, install()).Bytes, 0.01*mb, agent)
	}
}

func quick(size int64) deltas.FormSizes { return deltas.FormSizes{deltaproto.Quick: size} }

func TestEachSitePaysForItsForm(t *testing.T) {
	opened := deltaproto.CompactWithin(8 << 30)
	kernel := &file{size: 70 * mb, deltas: deltas.FormSizes{deltaproto.Quick: 18 * mb, deltaproto.Compact: 12 * mb, opened: 6 * mb}}
	for form, want := range map[deltaproto.Form]int64{deltaproto.Quick: 19.5 * mb, deltaproto.Compact: 13 * mb, opened: 6.5 * mb} {
		all := fleet{"a": {selected: true, form: form, needs: []*file{kernel}}}
		require.InDelta(t, want, all.in(api.Site{}, install()).Bytes, 0.2*mb, form)
	}

	both := app
	both.Deltas = []api.Delta{{FromVersion: "2", Length: 2.4 * mb, Compact: &api.CompactDelta{Length: 1.2 * mb}}}
	all := fleet{"a": with("2")}
	all.needPayload(&both, "app")
	require.EqualValues(t, 1.3*mb, all.in(api.Site{Rate: 1e6}, install()).Bytes)
	require.EqualValues(t, 2.6*mb, all.in(api.Site{Rate: 1e9}, install()).Bytes, "on a fast link")
}
