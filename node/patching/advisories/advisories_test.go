package advisories

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/changelog"
	"redflag/node/observed"
	"redflag/node/replica/replicatest"
)

const cve = "CVE-2026-0001"

var (
	libone  = api.PackageUpdate{Name: "libone", Arch: "noarch", Installed: "1.0-1", Candidate: "1.1-1"}
	errDown = errors.New("the source is down")
)

func logOf(kind api.PackageKind, cves ...string) *changelog.Log {
	return &changelog.Log{
		Kind: kind, Version: "1.1-1", SourceVersion: "1.1-1", Revision: 1,
		Entries: []changelog.Entry{{Version: "1.1-1", CVEs: cves}, {Version: "1.0-1"}},
	}
}

// fleet is a node whose reader gets logs from a table, by the first address of an update.
type fleet struct {
	*replicatest.Replica
	*Advisories

	t    *testing.T
	logs map[string]*changelog.Log
}

func newFleet(t *testing.T, logs map[string]*changelog.Log) *fleet {
	t.Helper()
	r := replicatest.New(t)
	return &fleet{r, New(r.Replica, r.Observed()), t, logs}
}

func (f *fleet) dnf(agent string, repositories ...string) *api.Inventory {
	inv := api.Inventory{Manager: "dnf", OS: api.OSFacts{ID: "rocky"}, Updates: []api.PackageUpdate{libone}}
	for _, url := range repositories {
		inv.Indexes = append(inv.Indexes, api.PackageIndex{URL: url})
	}
	f.Scan(agent, inv)
	return &inv
}

func (f *fleet) readAll() {
	f.t.Helper()
	rd := &Reader{Advisories: f.Advisories, Replica: f.Replica.Replica, settings: f.settingsOf(f.Region)}
	all := pending(f.State())
	require.NoError(f.t, rd.noteSources(f.t.Context(), all))
	for _, u := range all {
		require.NoError(f.t, rd.read(f.t.Context(), u, func(_ context.Context, u *sources.Update) (*changelog.Log, error) {
			switch log, ok := f.logs[u.URLs[0]]; {
			case !ok:
				return nil, errDown
			case log == nil:
				return nil, sources.ErrNotOffered
			default:
				return log, nil
			}
		}))
	}
}

// word returns the answer of Security for the first update of a scan.
func (f *fleet) word(inv *api.Inventory) string {
	security, reading := f.Security(f.t.Context(), inv, &inv.Updates[0])
	return map[[2]bool]string{{true, false}: "security", {false, true}: "reading", {false, false}: "ordinary"}[[2]bool{security, reading}]
}

func TestEachMachineHasTheChangelogOfItsOwnRepository(t *testing.T) {
	advised := logOf(api.PackageRPM)
	advised.Advisories = []changelog.Entry{{Version: "1.1-1", Security: true}}
	f := newFleet(t, map[string]*changelog.Log{"base": nil, "lab": logOf(api.PackageRPM), "vendor": logOf(api.PackageRPM, cve), "advised": advised})
	lab := f.dnf("lab", "base", "lab")
	f.readAll()
	berlin, paris, rome := f.dnf("berlin", "base", "vendor"), f.dnf("paris", "advised"), f.dnf("rome", "base", "down")
	require.Equal(t, []string{"ordinary", "reading", "reading", "reading"}, []string{f.word(lab), f.word(berlin), f.word(paris), f.word(rome)})
	f.readAll()
	require.Equal(t, []string{"ordinary", "security", "security", "ordinary"}, []string{f.word(lab), f.word(berlin), f.word(paris), f.word(rome)})
	require.Contains(t, f.Find(t.Context(), rome, &libone).Incomplete, errDown.Error())
	require.Equal(t, "security", f.word(f.dnf("oslo", "another mirror", "vendor")), "the repository is not read again")

	f.dnf("berlin", "elsewhere")
	require.Equal(t, []string{cve}, f.Fixes(t.Context(), ID(berlin, &libone), "1.0-1").CVEs, "the history keeps its answer")
	require.Empty(t, f.Fixes(t.Context(), ID(lab, &libone), "1.0-1").CVEs)
}

func TestRecordsOfEarlierVersions(t *testing.T) {
	const id = "rocky/libone-1.1-1.noarch"
	f := newFleet(t, nil)
	stored := map[int]any{1: "rpm", 2: "1.1-1", 5: []map[int]any{{1: "1.1-1", 3: []string{cve}}, {1: "1.0-1"}}}
	require.NoError(t, f.store.Put(t.Context(), observed.Entry{Key: "changelog/" + id, Value: stored}))
	require.Equal(t, api.Fixes{CVEs: []string{cve}, CVECount: 1}, f.Fixes(t.Context(), id, "1.0-1"))
	require.Equal(t, "reading", f.word(f.dnf("berlin", "vendor")), "nobody knows whose build that was")
}

func debScan(urls ...string) *api.Inventory {
	inv := &api.Inventory{Manager: "apt"}
	for _, url := range urls {
		u := libone
		u.URL, u.SHA256, u.Size = url, strings.Repeat("a", 64), 1
		inv.Updates = append(inv.Updates, u)
	}
	return inv
}

func TestReadingEndsWhenAFileCannotBeFetched(t *testing.T) {
	f, inv := newFleet(t, map[string]*changelog.Log{}), debScan("vendor")
	f.Scan("berlin", *inv)
	require.Equal(t, "reading", f.word(inv))
	f.readAll()
	require.Equal(t, "ordinary", f.word(inv))
	require.Contains(t, f.Find(t.Context(), inv, &inv.Updates[0]).Incomplete, errDown.Error())
	f.logs["vendor"] = logOf(api.PackageDeb, cve)
	f.readAll()
	require.Equal(t, "security", f.word(inv))
}

func TestScansDoNotDisplaceAddresses(t *testing.T) {
	f := newFleet(t, nil)
	var many []string
	for i := range 2 * api.MaxContentOrigins {
		many = append(many, fmt.Sprint("lab", i))
	}
	f.Scan("a-lab", *debScan(many...))
	f.Scan("berlin", *debScan("vendor"))
	require.Equal(t, []string{"lab0", "vendor"}, pending(f.State())[0].URLs)

	all := append(many, "vendor")
	require.Equal(t, []string{"vendor"}, someOrigins(all, func(urls []string) error {
		return map[bool]error{true: errDown}[urls[0] != "vendor"]
	}))
	tried := false
	for range 100 {
		some := someOrigins(all, func([]string) error { return nil })
		require.Len(t, some, api.MaxContentOrigins)
		tried = tried || slices.Contains(some, "vendor")
	}
	require.True(t, tried)
}

func TestLogWithoutItsChangelogIsUnread(t *testing.T) {
	partial := &changelog.Log{Kind: api.PackageRPM, Version: "1.1-1", Unread: true, Advisories: []changelog.Entry{{Version: "1.1-1"}}}
	f := newFleet(t, map[string]*changelog.Log{"partial": partial, "whole": logOf(api.PackageRPM)})
	one, both := f.dnf("one", "partial"), f.dnf("both", "partial", "whole")
	f.dnf("other", "whole")
	f.readAll()
	require.True(t, f.Find(t.Context(), one, &libone).Unread)
	require.False(t, f.Find(t.Context(), both, &libone).Unread)

	inv, old := debScan("vendor"), logOf(api.PackageDeb)
	old.Revision = 0
	for log, unread := range map[*changelog.Log]bool{old: true, logOf(api.PackageDeb): false, {Revision: 1}: false, {Revision: 1, Link: "lib"}: false} {
		require.NoError(t, f.store.Put(t.Context(), observed.Entry{Key: keyLog + inv.Updates[0].SHA256, Value: log}))
		found := f.Find(t.Context(), inv, &inv.Updates[0])
		require.Equal(t, []bool{unread, unread}, []bool{found.Unread, found.Reading}, log)
	}
}

func TestFailedOffersExpireEarly(t *testing.T) {
	f := newFleet(t, map[string]*changelog.Log{"vendor": logOf(api.PackageRPM, cve)})
	f.dnf("rome", "down")
	f.dnf("berlin", "vendor")
	f.readAll()
	for i, after := range []time.Duration{0, failureRetention + time.Hour} {
		require.NoError(t, f.Expire(t.Context(), time.Now().Add(after)))
		known, err := f.offered(t.Context(), specOf(&libone))
		require.NoError(t, err)
		require.Len(t, known, 2-i)
		require.Contains(t, known, "vendor")
	}
}

func TestVendorsChangelogWithoutACVEProvesNothing(t *testing.T) {
	f := newFleet(t, map[string]*changelog.Log{"silent": logOf(api.PackageRPM), "frank": logOf(api.PackageRPM, cve)})
	silent, frank := f.dnf("berlin", "silent"), f.dnf("paris", "frank")
	f.readAll()
	pending := []*state.Patch{{PackageUpdate: libone}}
	require.Zero(t, f.Caveat(t.Context(), silent, pending))
	pending[0].Vendor = "rpm.example.org"
	want := api.Caveat{Cause: api.CaveatUnjudged, Reason: "these may be security updates: libone from rpm.example.org"}
	require.Equal(t, want, f.Caveat(t.Context(), silent, pending))
	require.Zero(t, f.Caveat(t.Context(), frank, pending), "it is known to be one")
}
