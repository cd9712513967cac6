package compliance

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/pkgversion"
	"redflag/node/replica/replicatest"
)

// weeklyGaps returns the gaps that a patch day ends on a kind of machines: eight updates from four days.
func weeklyGaps(kind, week int, patchDay int64) []gap {
	var fixes []gapFix
	for i := range 8 {
		version := fmt.Sprintf("1.2.%d-1+deb12u1", week+1)
		f := fix{Name: fmt.Sprint("lib", (kind+5*week+i)%40), Arch: "amd64", Installed: fmt.Sprintf("1.2.%d-1+deb12u1", week), Needed: version, Version: version}
		fixes = append(fixes, gapFix{&f, patchDay - int64(1+i/2)*day})
	}
	gaps := gapsOf(fixes)
	for i := range gaps {
		gaps[i].Until = patchDay
	}
	return gaps
}

// BenchmarkLongHistory reads the history of 10,000 machines that have had 13 weekly patch days. A fleet that a test
// starts cannot have such a past.
func BenchmarkLongHistory(b *testing.B) {
	const weeks = 13
	r := replicatest.New(b)
	c := &Compliance{Replica: r.Replica, Store: r.Observed()}
	h, err := c.load(b.Context(), time.Time{})
	require.NoError(b, err)
	agents := make([]api.Agent, 10_000)
	var ids []string
	for i := range agents {
		agents[i] = api.Agent{ID: fmt.Sprint("machine-", i), Region: "eu", EnrolledAt: utc(on(0))}
		ids = append(ids, agents[i].ID)
	}
	for week := range weeks {
		for i, id := range ids {
			h.put(id, scanRecord{Scan: 1, Known: [][2]int64{{on(0), on(100)}}}, weeklyGaps(i%50, week, on(7*week+7)+int64(i)))
		}
		require.NoError(b, c.save(b.Context(), h, ids))
	}
	read := func(days int) *report {
		rep := &report{query: query{period: period{on(7*weeks+2-days) / day * day, on(7*weeks + 1)}, limitDays: 14}}
		h, err := c.load(b.Context(), time.Time{})
		require.NoError(b, err)
		older := remembered(pkgversion.Debian)
		for i := range agents {
			m := h.machine(&agents[i], nil)
			m.findUndone(rep.period, older, nil)
			rep.machines = append(rep.machines, m)
		}
		return rep
	}
	b.Run("figures", func(b *testing.B) {
		for b.Loop() {
			rep := read(defaultDays)
			require.Equal(b, len(agents), summarize(rep.query, rep.machines).Total.Compliant)
		}
	})
	b.Run("report", func(b *testing.B) {
		rep := read(31)
		for b.Loop() {
			require.NoError(b, rep.writeHTML(io.Discard))
			require.NoError(b, rep.writeCSV(io.Discard))
		}
	})
}
