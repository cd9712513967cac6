package compliance

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func (sc *scan) with(cause api.CaveatCause) *scan {
	sc.caveat, sc.restart = api.Caveat{Cause: cause, Reason: "the reason"}, cause == api.CaveatRestart
	return sc
}

func (sc *scan) pinned() *scan {
	sc.offers[0].Kept = api.KeptPin
	return sc
}

// scanned returns a machine that had a standing, and then these scans.
func scanned(s scanRecord, exceptions []api.Acceptance, scans ...*scan) machine {
	h := &history{standings: standings{sets: map[string][]fix{}, scanRecords: map[string]scanRecord{"a1": s}}, closed: map[string][]gap{}}
	for _, sc := range scans {
		next, closed := h.scanRecords["a1"].advance(sc, sc.at)
		h.put("a1", next, closed)
	}
	return h.machine(&api.Agent{ID: "a1", Region: "eu", EnrolledAt: utc(on(1))}, exceptions)
}

func accepted(pattern, region string, from, until int) []api.Acceptance {
	return []api.Acceptance{{ID: 7, By: "bob", From: utc(on(from)), AcceptRequest: api.AcceptRequest{
		Packages: []string{pattern}, Selector: api.Selector{Regions: []string{region}}, Reason: "the till needs it", Until: utc(on(until)),
	}}}
}

// needing makes the scan's update wait for an excluded package.
func (sc *scan) needing(entry string) *scan {
	sc.offers[0].Wait.Entry = entry
	return sc
}

// excluding returns an exclusion, which has no end if until is 0.
func excluding(entry string, from, until int) []api.Acceptance {
	all := accepted(entry, "eu", from, until)
	all[0].Exclude = true
	if until == 0 {
		all[0].Until = time.Time{}
	}
	return all
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	read := found(1, "1", "")
	read.at = on(3)
	late := found(20, "1", "2")
	late.offers[0].since = on(2)
	beforeInventory, afterInventory := found(20, "1", "").with(api.CaveatRestart), found(20, "2", "").with(api.CaveatRestart)
	afterInventory.at++
	for name, tc := range map[string]struct {
		scans      []*scan
		exceptions []api.Acceptance
		want       map[int]string // by date
	}{
		"blind for a while": {
			scans: []*scan{found(1, "1", ""), found(3, "1", "").with(api.CaveatOldLists), found(5, "1", "")},
			want:  map[int]string{2: "compliant", 4: "unknown old_package_lists", 6: "compliant", 14: "unknown no_recent_scan"},
		},
		"blindness does not stop the clock": {
			scans: []*scan{found(1, "1", ""), found(19, "1", "").with(api.CaveatOldLists), late},
			want:  map[int]string{20: "overdue"},
		},
		"lacking and unsupported": {
			scans: []*scan{found(1, "1", "2").with(api.CaveatUnsupported)},
			want:  map[int]string{2: "lacking no_longer_supported"},
		},
		"installed, and not restarted": {
			scans: []*scan{found(1, "2", "").with(api.CaveatRestart), found(8, "2", "").with(api.CaveatRestart), found(15, "2", "").with(api.CaveatRestart), found(18, "2", "")},
			want:  map[int]string{2: "lacking restart_needed", 17: "overdue restart_needed", 19: "compliant"},
		},
		"the clock runs until the restart": {
			scans: []*scan{found(1, "1", "2"), found(20, "2", "").with(api.CaveatRestart), found(22, "2", "")},
			want:  map[int]string{21: "overdue restart_needed", 23: "compliant"},
		},
		"silence is no restart": {
			scans: []*scan{found(1, "2", "").with(api.CaveatRestart), found(30, "2", "")},
			want:  map[int]string{12: "lacking no_recent_scan", 29: "overdue no_recent_scan", 31: "compliant", 40: "unknown no_recent_scan"},
		},
		"also if the inventory is late": {
			scans: []*scan{found(1, "1", "2"), beforeInventory, afterInventory},
			want:  map[int]string{21: "overdue restart_needed"},
		},
		"a hold that has ended": {
			scans: []*scan{found(1, "1", "2").pinned(), found(18, "1", "2").pinned(), found(22, "1", "2")}, exceptions: accepted("*", "eu", 1, 30),
			want: map[int]string{20: "lacking accepted", 23: "overdue"},
		},
		"a new hold excuses nothing earlier": {
			scans: []*scan{found(1, "1", "2"), found(22, "1", "2").pinned()}, exceptions: accepted("*", "eu", 1, 40),
			want: map[int]string{20: "overdue", 23: "lacking accepted", 35: "lacking no_recent_scan"},
		},
		"reading does not renew a scan": {
			scans: []*scan{found(1, "1", "").with(api.CaveatUnread), read},
			want:  map[int]string{2: "unknown changelog_not_read", 4: "compliant", 10: "unknown no_recent_scan"},
		},
		"accepted for a time": {
			scans: []*scan{found(1, "1", "2").pinned(), found(19, "1", "2").pinned()}, exceptions: accepted("open*", "eu", 5, 25),
			want: map[int]string{2: "lacking kept_back", 20: "lacking accepted", 26: "overdue kept_back"},
		},
		"accepted elsewhere": {
			scans: []*scan{found(1, "1", "2").pinned()}, exceptions: accepted("openssl", "us", 5, 25),
			want: map[int]string{20: "overdue kept_back"},
		},
		"an exclusion makes no machine overdue": {
			scans: []*scan{found(1, "1", "2"), found(40, "1", "3")}, exceptions: excluding("open*", 5, 0),
			want: map[int]string{2: "lacking", 6: "lacking excluded", 41: "lacking excluded"},
		},
		"the clock stands still during an exclusion": {
			scans: []*scan{found(1, "1", "2"), found(30, "1", "2"), found(40, "1", "2")}, exceptions: excluding("openssl", 5, 30),
			want: map[int]string{31: "lacking", 41: "overdue"},
		},
		"the next version is not excluded": {
			scans: []*scan{found(1, "1", "2"), found(30, "1", "3"), found(44, "1", "3")}, exceptions: excluding("openssl=2", 2, 0),
			want: map[int]string{3: "lacking excluded", 31: "lacking", 45: "overdue"},
		},
		"a third version does not renew the exclusion of the first": {
			scans: []*scan{found(1, "1", "2"), found(5, "1", "3"), found(25, "1", "4")}, exceptions: excluding("openssl=2", 1, 0),
			want: map[int]string{26: "overdue"},
		},
		"an update that needs an excluded package makes no machine overdue": {
			scans: []*scan{found(1, "1", "2"), found(7, "1", "2").needing("libssl"), found(40, "1", "3").needing("libssl")}, exceptions: excluding("libssl", 5, 0),
			want: map[int]string{2: "lacking", 6: "lacking excluded", 41: "lacking excluded"},
		},
		"its clock goes on when the exclusion ends": {
			scans: []*scan{found(1, "1", "2").needing("libssl"), found(28, "1", "2").needing("libssl"), found(31, "1", "2"), found(40, "1", "2")}, exceptions: excluding("libssl", 5, 30),
			want: map[int]string{29: "lacking excluded", 32: "lacking", 41: "overdue"},
		},
		"and when it no longer needs the excluded version": {
			scans: []*scan{found(1, "1", "2").needing("libssl=2"), found(30, "1", "3"), found(44, "1", "3")}, exceptions: excluding("libssl=2", 2, 0),
			want: map[int]string{3: "lacking excluded", 31: "lacking", 45: "overdue"},
		},
		"a later version that needs an excluded package does not excuse the earlier one": {
			scans: []*scan{found(1, "1", "2"), found(20, "1", "3").needing("libssl")}, exceptions: excluding("libssl", 1, 0),
			want: map[int]string{18: "overdue", 21: "lacking excluded"},
		},
		"a machine cannot invent an exclusion": {
			scans: []*scan{found(1, "1", "2").needing("libssl")}, exceptions: excluding("scale", 1, 0),
			want: map[int]string{20: "overdue"},
		},
		"only what is kept back can be accepted": {
			scans: []*scan{found(1, "1", "2")}, exceptions: accepted("*", "eu", 5, 25),
			want: map[int]string{20: "overdue"},
		},
	} {
		m := scanned(scanRecord{}, tc.exceptions, tc.scans...)
		for date, want := range tc.want {
			s, _, _ := m.at(on(date), 14)
			require.Equal(t, want, strings.TrimSpace(string(s)+" "+string(m.caveat(on(date)).Cause)), "%s, day %d", name, date)
		}
	}
}

func TestReportKeepsEarlierHistoryAndListsAcceptancesApart(t *testing.T) {
	t.Parallel()
	earlier := scanRecord{Scan: 1, Seen: on(1), Known: [][2]int64{{on(1), on(9)}}}
	exceptions := accepted("openssl", "eu", 5, 40)
	m := scanned(earlier, exceptions, found(4, "1", "2").pinned())
	month, err := monthOf("2026-11", utc(on(50)))
	require.NoError(t, err)
	rep := &report{query: query{period: month, limitDays: 14, now: time.Unix(on(50), 0)}, machines: []machine{m}, exceptions: exceptions}
	days := summarize(rep.query, rep.machines).Total.Days
	require.Equal(t, api.ComplianceCounts{Agents: 1, Compliant: 1}, days[1].ComplianceCounts)
	require.Equal(t, api.ComplianceCounts{Agents: 1, Lacking: 1}, days[29].ComplianceCounts)

	var page, table strings.Builder
	require.NoError(t, rep.writeHTML(&page))
	require.Contains(t, page.String(), "This rule counts for all machines from 2026-11-04 12:00")
	require.Regexp(t, `(?s)Missing at the end of the period</h2>\s*<p>None.*Missing, and accepted.*openssl.*pinned.*bob.*the till needs it`, page.String())
	require.NoError(t, rep.writeCSV(&table))
	require.Regexp(t, `(?m)^missing,a1,eu,accepted,openssl,.*,bob,,the till needs it,pin,2026-12-10T12:00:00Z$`, table.String())
}

func TestReportListsExclusionsApart(t *testing.T) {
	t.Parallel()
	exclusions := excluding("openssl", 5, 0)
	m := scanned(scanRecord{}, exclusions, found(4, "1", "2"))
	month, err := monthOf("2026-11", utc(on(50)))
	require.NoError(t, err)
	rep := &report{query: query{period: month, limitDays: 14, now: time.Unix(on(50), 0)}, machines: []machine{m}, exceptions: exclusions}
	var page, table strings.Builder
	require.NoError(t, rep.writeHTML(&page))
	require.Regexp(t, `(?s)Missing at the end of the period</h2>\s*<p>None.*Missing, and excluded.*openssl.*bob.*no end.*the till needs it`, page.String())
	require.NoError(t, rep.writeCSV(&table))
	require.Regexp(t, `(?ms)^missing,a1,eu,excluded,openssl,.*^exclusion,`, table.String())
}

func TestSpellsAreLimited(t *testing.T) {
	t.Parallel()
	var s scanRecord
	for i := range int64(3 * maxSpells) {
		s.note(api.Caveat{Cause: []api.CaveatCause{api.CaveatRestart, api.CaveatOldLists}[i%2]}, on(1)+i, on(9))
	}
	require.Len(t, s.Spells, maxSpells)
	require.Empty(t, s.Known)
}

func TestRestartIsDueSinceTheFirstScanThatSaidSo(t *testing.T) {
	t.Parallel()
	due := func(date int) *scan { return found(date, "2", "").with(api.CaveatRestart) }
	for want, scans := range map[int][]*scan{
		3:  {found(1, "1", "2"), due(3), due(5)},
		7:  {due(3), found(5, "2", ""), due(7)},
		10: {due(3), found(5, "2", "")},
	} {
		m := scanned(scanRecord{}, nil, scans...)
		require.Equal(t, on(want), m.restartDueSince(on(10)), want)
	}
}
