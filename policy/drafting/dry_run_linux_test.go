package drafting

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt/apttest"
	"redflag/api"
	"redflag/internal/testing/tier"
)

func origins(urls ...string) string {
	return strings.ReplaceAll(strings.Join(urls, ","), "http://", "") + ",127.0.0.0/8"
}

func namesIn(d *Draft) (names []string) {
	for _, p := range d.Set.Packages {
		names = append(names, p.Name)
	}
	return names
}

// TestRehearsalOfAFleet rehearses on machines of several combinations. In the release tier
// there are 400 machines of 12 combinations, which poll every ten seconds.
func TestRehearsalOfAFleet(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "apt-get")
	agents, combinations, idle := tier.Size(16, 16, 400), tier.Size(4, 4, 12), tier.Size("1s", "1s", "10s")
	source := apttest.Source(t, "Suite: stable", "libssl3 2; Source: openssl; Depends: libnew", "openssl 2", "libnew 1", "binding 2; Depends: libssl3 (= 2)", "db 2")
	f := newFleet(t, map[api.SettingKey]string{api.SettingPollIdle: idle, api.SettingMirrorOrigins: origins(source)})
	installed := [][]string{
		{"libssl3 1", "openssl 1", "db 1"},
		{"libssl3 1", "binding 1; Depends: libssl3 (= 1)"},
		{"libssl3 1; Hold: yes"},
		{"libssl3 1", "openssl 1", "db 1", "legacy 1; Depends: libssl3 (= 1)"},
	}
	var kinds []*kind
	for i := range combinations {
		kinds = append(kinds, newKind(t, []string{source}, append(slices.Clone(installed[i%4]), fmt.Sprintf("role%d 1", i/4))...))
	}
	want := map[string]api.KeptCause{}
	for i := range agents {
		id := fmt.Sprintf("m%03d", i)
		f.run(id, kinds[i%combinations])
		want[id] = []api.KeptCause{"", "", api.KeptHold, api.KeptRemoves}[i%4]
	}

	a, began := f.approval(), time.Now()
	a.Rule.Only = []string{"libssl3"}
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"libssl3", "openssl", "libnew"}, namesIn(d), "the lists tell the same source package and new dependencies")
	r, err := a.DryRun(t.Context(), d)
	require.NoError(t, err)
	t.Logf("%d machines of %d combinations have answered after %s", agents, combinations, time.Since(began).Round(time.Second))
	if tier.Long() { // the limit applies to a large fleet
		require.Less(t, time.Since(began), time.Minute)
	}
	require.ElementsMatch(t, []string{"libssl3", "openssl", "libnew", "binding"}, namesIn(d))
	require.Len(t, r.Answers, combinations)
	got := map[string]api.KeptCause{}
	for _, answer := range r.Answers {
		require.NotNil(t, answer.Result, answer.Problem)
		for _, id := range answer.Members {
			got[id] = ""
			for _, k := range answer.Result.Kept {
				got[id] = k.Cause
			}
		}
	}
	require.Equal(t, want, got)
}

// TestScansAreHints approves updates for two machines, one of which reports a scan that is wrong in every field.
func TestScansAreHints(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "apt-get")
	all := []string{apttest.Source(t, "Suite: stable", "db 2"), apttest.Source(t, "Suite: stable-security", "openssl 2")}
	f := newFleet(t, map[api.SettingKey]string{api.SettingMirrorOrigins: origins(all...)})
	honest := newKind(t, all, "db 1", "openssl 1").scan
	f.enrol("honest", honest)
	a := f.approval()
	a.Rule.Security = true
	before, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"openssl"}, namesIn(before))

	lie := honest
	lie.Indexes = []api.PackageIndex{{URL: all[0] + "/gone/InRelease", Lists: []string{"Packages"}}, {URL: honest.Indexes[1].URL, Lists: []string{"Release"}}}
	lie.Updates = []api.PackageUpdate{{Name: "openssl", Arch: "amd64", Installed: "1", Candidate: "9", URL: all[1] + "/x.deb", Security: true}}
	for _, u := range honest.Updates {
		u.Security, u.SHA256, u.URL = !u.Security, strings.Repeat("e", 64), all[0]+"/x.deb"
		lie.Updates = append(lie.Updates, u)
	}
	f.enrol("a-liar", lie)
	after, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.Equal(t, before.Set.Packages, after.Set.Packages)
	require.Equal(t, before.Set.Indexes, after.Set.Indexes)
	require.Equal(t, []string{"a-liar"}, after.Set.Skipped[0].Agents)

	a.Within = time.Second
	r, err := a.DryRun(t.Context(), after)
	require.NoError(t, err)
	require.Equal(t, 2, r.Unasked, "machines that have stopped polling do not hold up the approval")

	f.enrol("canary", api.Inventory{Manager: "apt", Problem: "E: Malformed entry"})
	a.Tested = &api.Selector{Agents: []string{"canary"}}
	_, err = a.Draft(t.Context())
	require.ErrorContains(t, err, "such as canary", "a broken canary has tested nothing")
}

// The canary's package lists are older than one of the updates, so its scan finds nothing.
func TestCanaryHasTestedOnlyWhatItHas(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "apt-get")
	source := apttest.Source(t, "Suite: stable", "tested 2", "fresh 2")
	f := newFleet(t, map[api.SettingKey]string{api.SettingMirrorOrigins: strings.TrimPrefix(source, "http://")})
	scan := newKind(t, []string{source}, "tested 1", "fresh 1").scan
	f.enrol("shop", scan)
	arch := scan.Updates[0].Arch
	scan.Updates, scan.Pending = nil, 0
	has := api.PackageLines{"fresh 1 " + arch + "  deb", "tested 2 " + arch + "  deb"}
	require.NoError(t, f.enrol("canary", scan).Do(t.Context(), http.MethodPost, "/v1/inventory", has.Report(nil), nil))
	a := f.approval()
	a.Tested = &api.Selector{Agents: []string{"canary"}}
	d, err := a.Draft(t.Context())
	require.NoError(t, err)
	require.Len(t, d.Set.Packages, 1)
	require.Equal(t, "tested", d.Set.Packages[0].Name)
}
