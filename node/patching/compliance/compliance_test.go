package compliance

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/csv"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/replica/replicatest"
)

// on returns noon of a day of November 2026. Later days are in December.
func on(date int) int64 { return time.Date(2026, 11, date, 12, 0, 0, 0, time.UTC).Unix() }

// found returns a scan of a machine with a version of openssl. offered is empty for no update.
func found(date int, installed, offered string) *scan {
	sc := &scan{stamp: on(date), at: on(date), answered: true, older: pkgversion.Debian, newest: func(_, _ string) string { return installed }}
	if offered != "" {
		sc.offers = []offer{{fix{Name: "openssl", Installed: installed, Needed: offered, Version: offered}, true, on(date)}}
	}
	return sc
}

// november records the scans of a small fleet, each as a new leader, and returns the month's report.
func november(t *testing.T) (*Compliance, *report) {
	t.Helper()
	r := replicatest.New(t)
	c := &Compliance{Replica: r.Replica, Store: r.Observed()}
	failed := found(29, "2", "")
	failed.answered, failed.caveat = false, api.Caveat{Cause: api.CaveatScanFailed}
	month, err := monthOf("2026-11", utc(on(50)))
	require.NoError(t, err)
	rep := &report{query: query{period: month, limitDays: 14}}
	for _, m := range []struct {
		id, region string
		scans      []*scan
	}{
		{"quick", "eu", []*scan{found(1, "1", ""), found(3, "1", "2"), found(5, "2", ""), found(28, "2", "")}},
		{"superseded", "eu", []*scan{found(3, "1", "2"), found(10, "1", "3"), found(23, "3", "")}},
		{"one-behind", "eu", []*scan{found(3, "1", "2"), found(10, "1", "3"), found(20, "2", "3")}},
		{"source-deleted", "us", []*scan{found(3, "1", "2"), found(29, "1", "")}},
		{"december", "us", []*scan{found(3, "1", "2"), found(33, "2", "")}},
		{"silent", "us", []*scan{found(1, "2", "")}},
		{"broken", "us", []*scan{found(28, "2", ""), failed}},
	} {
		for _, sc := range m.scans {
			h, err := c.load(t.Context(), time.Time{})
			require.NoError(t, err)
			next, closed := h.scanRecords[m.id].advance(sc, sc.at)
			h.put(m.id, next, closed)
			require.NoError(t, c.save(t.Context(), h, []string{m.id}))
		}
		h, err := c.load(t.Context(), time.Time{})
		require.NoError(t, err)
		rep.machines = append(rep.machines, h.machine(&api.Agent{ID: m.id, Region: m.region, EnrolledAt: utc(on(1))}, nil))
	}
	rep.machines = append(rep.machines, machine{Agent: &api.Agent{ID: "revoked", Region: "us", EnrolledAt: utc(on(2)), RevokedAt: utc(on(9))}})
	return c, rep
}

func TestAMonth(t *testing.T) {
	t.Parallel()
	_, rep := november(t)
	got := summarize(rep.query, rep.machines)
	require.Len(t, got.Total.Days, 30)
	for date, want := range map[int]api.ComplianceCounts{
		1:  {Agents: 7, Compliant: 2, Unknown: 5},
		4:  {Agents: 8, Compliant: 1, Lacking: 5, Unknown: 2},
		18: {Agents: 7, Lacking: 4, Overdue: 4, Unknown: 3},
		30: {Agents: 7, Compliant: 2, Lacking: 3, Overdue: 2, Unknown: 2},
	} {
		require.Equal(t, want, got.Total.Days[date-1].ComplianceCounts, date)
	}
	require.Equal(t, api.FixTimes{Count: 3, MedianSeconds: 17 * day, P95Seconds: 20 * day}, got.Total.Fixed)
	require.Equal(t, []float64{66.6, 0}, []float64{got.Groups[0].Percent(), got.Groups[1].Percent()})
	require.Equal(t, api.OverdueAgent{Agent: "source-deleted", Region: "us", Since: utc(on(3)), Packages: 1}, got.Overdue[0])
}

func TestReportKeepsTextsOfMachinesHarmless(t *testing.T) {
	t.Parallel()
	_, rep := november(t)
	rep.failures = []failure{{Agent: "broken", Reason: "=1+1<script>", At: on(9)}}
	var page, table strings.Builder
	require.NoError(t, rep.writeHTML(&page))
	require.Contains(t, page.String(), "&lt;script&gt;")
	require.NoError(t, rep.writeCSV(&table))
	rows, err := csv.NewReader(strings.NewReader(table.String())).ReadAll()
	require.NoError(t, err)
	require.Contains(t, rows[len(rows)-1], "'=1+1<script>")
	require.Contains(t, table.String(), "missing,december,us,overdue,openssl,,1,2,,,2026-11-03T12:00:00Z,2026-11-30T23:59:59Z,27.5,")
	require.Contains(t, table.String(), "patched,quick,eu,,openssl,,1,2,,,2026-11-03T12:00:00Z,2026-11-05T12:00:00Z,2.0,")
}

func TestExpire(t *testing.T) {
	t.Parallel()
	c, _ := november(t)
	after := func(days int) *history {
		require.NoError(t, c.Expire(t.Context(), time.Now().AddDate(0, 0, days)))
		h, err := c.load(t.Context(), time.Time{})
		require.NoError(t, err)
		return h
	}
	h := after(maxDays - 1)
	require.Len(t, h.closed, 4)
	h.eachGap(func(g *gap) { require.Len(t, g.fixes, 1) })
	h = after(maxDays + 1)
	require.Empty(t, h.closed)
	require.Empty(t, h.scanRecords)
}

// A new leader recognises a gap that is already closed by the name of its set.
func TestSetsKeepTheirNames(t *testing.T) {
	t.Parallel()
	plain := fix{Name: "openssl", Arch: "amd64", Installed: "1", Needed: "2", Version: "3", ID: "ab"}
	kept := fix{Name: "zlib", Installed: "1", Needed: "2", Version: "2", Kept: "pin", KeptSince: day}
	sum := sha256.Sum256([]byte("openssl amd64 1 2 3 ab\nzlib  1 2 2 \npin 86400 0\n"))
	require.Equal(t, base64.RawURLEncoding.EncodeToString(sum[:12]), new(history).nameOf([]fix{plain, kept}))
}

func TestScansWithoutAnAnswerDoNotPileUp(t *testing.T) {
	t.Parallel()
	var s scanRecord
	for date := 1; date <= 4; date++ {
		sc := found(date, "", "")
		sc.answered = false
		for i := range api.MaxUpdates {
			sc.offers = append(sc.offers, offer{fix{Name: strconv.Itoa(date*api.MaxUpdates + i)}, true, on(date)})
		}
		s, _ = s.advance(sc, sc.at)
	}
	m := machine{Agent: &api.Agent{}, gaps: s.Open}
	_, packages, since := m.at(on(5), 1)
	require.Equal(t, maxOpen, packages)
	require.Equal(t, on(1), since)
}

// absentByRollout is a state whose agents have their ordinals as IDs.
type absentByRollout map[string][]uint32

func (a absentByRollout) AbsentAgentsOf(id string) *roaring.Bitmap { return roaring.BitmapOf(a[id]...) }

func (absentByRollout) Ordinal(id string) (uint32, bool) {
	n, err := strconv.ParseUint(id, 10, 32)
	return uint32(n), err == nil
}

func TestOnlyTheTimeoutOfAnAbsentMachineIsNoFailedInstall(t *testing.T) {
	t.Parallel()
	absent := absences(absentByRollout{"may": {0}})
	require.True(t, absent(&api.Command{RolloutID: "may", AgentID: "0", State: api.StateTimedOut}))
	for _, failed := range []api.Command{
		{RolloutID: "may", AgentID: "0", State: api.StateFailed}, // an earlier try
		{RolloutID: "may", AgentID: "1", State: api.StateTimedOut},
		{RolloutID: "may", AgentID: "unknown", State: api.StateTimedOut},
		{RolloutID: "june", AgentID: "0", State: api.StateTimedOut},
	} {
		require.False(t, absent(&failed), "%+v", failed)
	}
}
