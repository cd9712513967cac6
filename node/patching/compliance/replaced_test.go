package compliance

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
	"redflag/node/patching/advisories"
	"redflag/node/replica/replicatest"
)

func TestNewMachineDoesNotInheritTheStanding(t *testing.T) {
	t.Parallel()
	for name, stamped := range map[string]bool{"of this version": true, "of an earlier version": false} {
		r := replicatest.New(t)
		c := &Compliance{Replica: r.Replica, Store: r.Observed(), Current: func() bool { return true }}
		c.Advisories = advisories.New(r.Replica, c.Store)
		r.Enrol("till")
		first, _, _ := r.State().Member("till")
		h, err := c.load(t.Context(), time.Time{})
		require.NoError(t, err)
		sc, yesterday := found(1, "1", "2"), time.Now().Unix()-day
		if sc.at, sc.offers[0].since = yesterday, yesterday; stamped {
			sc.enrolled = first.EnrolledAt.UnixMicro()
		}
		s, _ := scanRecord{}.advance(sc, yesterday)
		h.put("till", s, nil)
		require.NoError(t, c.save(t.Context(), h, []string{"till"}))
		r.Must(state.TypeRevokeAgent, state.RevokeAgent{ID: "till"})
		require.Eventually(t, func() bool { return time.Since(first.EnrolledAt) > time.Millisecond }, testwait.Patience, time.Millisecond)
		r.EnrolAgain("till")

		require.Contains(t, c.Counts(t.Context()), Count{Status: string(unknown), Cause: api.CaveatNoScan, Machines: 1}, name)
		require.NoError(t, c.save(t.Context(), h, c.catchUp(t.Context(), h, time.Now())))
		h, err = c.load(t.Context(), time.Time{})
		require.NoError(t, err)
		require.Empty(t, h.scanRecords["till"].Open, name)
		require.Len(t, h.scanRecords["till"].Former[0].Open[0].fixes, 1, name)
	}
}

func TestReplacedMachineKeepsItsHistory(t *testing.T) {
	t.Parallel()
	h := &history{standings: standings{sets: map[string][]fix{}, scanRecords: map[string]scanRecord{}}, closed: map[string][]gap{}}
	a := &api.Agent{ID: "till", Region: "eu", EnrolledAt: utc(on(1))}
	record := func(scans ...*scan) {
		h.scanRecords[a.ID], _ = h.scanRecords[a.ID].following(a)
		for _, sc := range scans {
			next, closed := h.scanRecords[a.ID].advance(sc, sc.at)
			h.put(a.ID, next, closed)
		}
	}
	record(found(2, "1", "2"), found(4, "2", ""), found(6, "2", "3"))
	a.RevokedAt = utc(on(10))
	record()
	a.EnrolledAt, a.RevokedAt = utc(on(12)), time.Time{}
	record(found(15, "3", ""))

	for date, want := range map[int]api.ComplianceCounts{
		1: {Agents: 1, Unknown: 1}, 5: {Agents: 1, Compliant: 1}, 7: {Agents: 1, Lacking: 1},
		11: {}, 13: {Agents: 1, Unknown: 1}, 16: {Agents: 1, Compliant: 1},
	} {
		rep := &report{query: query{period: period{on(1) / day * day, on(date)}, limitDays: 14}, machines: h.machines(a, nil)}
		require.Equal(t, want, summarize(rep.query, rep.machines).Total.ComplianceCounts, date)
		var table strings.Builder
		require.NoError(t, rep.writeCSV(&table))
		require.Equal(t, want.Agents, strings.Count(table.String(), "\nmachine,"), date)
		require.Equal(t, want.Lacking, strings.Count(table.String(), "\nmissing,"), date)
		require.Equal(t, min(1, date-1), strings.Count(table.String(), "\npatched,"), "only the old machine has installed an update")
	}

	a.EnrolledAt = utc(on(1)) // a snapshot from before the revocation is restored
	q := query{period: period{on(1) / day * day, on(5)}, limitDays: 14}
	require.Equal(t, 1, summarize(q, h.machines(a, nil)).Total.Agents)
}

// 0.3.0 has kept no time for a machine whose scans have all failed.
func TestStandingWithoutTimesIsTheMachinesOwn(t *testing.T) {
	t.Parallel()
	_, changed := scanRecord{Scan: 1}.following(&api.Agent{EnrolledAt: utc(on(1))})
	require.False(t, changed)
}

func TestEnrollingAgainKeepsTheOverdueDays(t *testing.T) {
	t.Parallel()
	unrestarted := func(date int) *scan {
		sc := found(date, "2", "")
		sc.restart = true
		sc.caveat = api.Caveat{Cause: api.CaveatRestart}
		return sc
	}
	for name, tc := range map[string]struct {
		before, after *scan
		since         int64
	}{
		"lacks the same":    {found(3, "1", "2"), found(20, "1", "2"), on(2)},
		"is offered more":   {found(3, "1", "2"), found(20, "1", "3"), on(2)},
		"lacks a later one": {found(3, "1", "2"), found(20, "2", "3"), on(20)},
		"has it":            {found(3, "1", "2"), found(20, "2", ""), 0},
		"had it":            {found(3, "2", ""), found(20, "1", "2"), on(20)},
		"has not restarted": {unrestarted(3), unrestarted(20), on(2)},
		"has restarted":     {unrestarted(3), found(20, "2", ""), 0},
	} {
		h := &history{standings: standings{sets: map[string][]fix{}, scanRecords: map[string]scanRecord{}}, closed: map[string][]gap{}}
		a := &api.Agent{ID: "till"}
		enrol := func(date int, scans ...*scan) {
			a.EnrolledAt = utc(on(date))
			h.scanRecords[a.ID], _ = h.scanRecords[a.ID].following(a)
			for _, sc := range scans {
				next, closed := h.scanRecords[a.ID].advance(sc, sc.at)
				h.put(a.ID, next, closed)
			}
		}
		enrol(1, found(2, "1", "2"), tc.before)
		enrol(18)
		enrol(19, tc.after, found(25, "3", ""))
		m := h.machine(a, nil)
		_, _, since := m.at(on(21), 14)
		require.Equal(t, tc.since, since, name)
		later, _, _ := m.at(on(26), 14)
		require.Equal(t, compliant, later, name)
	}
}
