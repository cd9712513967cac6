package execute

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
)

func TestWhenTheNextScanIsDue(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	started := schedule{since: now, pause: scanDelay}
	require.Equal(t, scanDelay, started.timeUntilNext(now, time.Time{}, day), "a new machine")
	require.Equal(t, time.Minute, started.timeUntilNext(now, time.Time{}, time.Minute), "a short interval")
	require.Equal(t, 20*time.Hour, started.timeUntilNext(now, now.Add(-4*time.Hour), day), "a restart keeps the schedule")
	require.Equal(t, scanDelay, started.timeUntilNext(now, now.Add(300*day), day), "the clock was ahead")
	require.Equal(t, scanRetry, schedule{since: now, pause: scanRetry}.timeUntilNext(now, now.Add(-day), day), "the scan has failed")
}

func TestScansDoNotPileUpWithoutALink(t *testing.T) {
	m := newMachine(t, "1.0")
	for pending := range 3 {
		require.NoError(t, m.journal.ReportScan(&api.Inventory{Pending: pending}))
	}
	reports := outbox(t, m.journal)
	require.Len(t, reports, 1)
	require.Equal(t, 2, reports[0].Inventory.Pending)
	last, err := m.journal.LastScan()
	require.NoError(t, err)
	require.True(t, last.Equal(reports[0].At))
}

func TestIdleAgentScansOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.system = fakeSystem(t)
		m.settings = func() api.Settings { return api.Settings{} } // a scan each day
		var scans atomic.Int32
		m.onScan = func(context.Context, *api.Inventory) { scans.Add(1) }
		ctx, stop := context.WithCancel(t.Context())
		var running errgroup.Group
		running.Go(func() error { return m.Run(ctx) })
		after := func(d time.Duration) int {
			time.Sleep(d)
			synctest.Wait()
			return int(scans.Load())
		}
		require.Equal(t, 0, after(scanDelay-time.Second), "the machines of a site start together")
		require.Equal(t, 1, after(scanDelay+time.Second))
		require.Equal(t, 1, after(23*time.Hour))
		require.Equal(t, 2, after(time.Hour))
		m.ScanSoon()
		require.Equal(t, 3, after(scanSoonPause))
		require.Equal(t, 3, after(23*time.Hour))
		stop()
		require.NoError(t, running.Wait())
		require.Equal(t, "bash", outbox(t, m.journal)[0].Inventory.Updates[0].Name)
	})
}

func TestOnlyNewsOfAScanIsLoggedAndGetsAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.system = fakeSystem(t)
		m.settings = func() api.Settings { return api.Settings{} }
		var (
			log            strings.Builder
			reports, polls int
		)
		m.log = hclog.New(&hclog.LoggerOptions{Output: &log})
		m.onScan = func(context.Context, *api.Inventory) { reports++ }
		m.requestPoll = func() { polls++ }
		// scans returns the numbers of reports, polls and log lines.
		scans := func(n int, pause time.Duration) []int {
			reports, polls = 0, 0
			log.Reset()
			for range n {
				time.Sleep(pause)
				m.scheduledScan(t.Context())
			}
			return []int{reports, polls, strings.Count(log.String(), " [INFO] ") + strings.Count(log.String(), " [WARN] ")}
		}
		setApt := func(script string) {
			require.NoError(t, os.WriteFile(m.system.Path("usr/bin/apt-get"), []byte("#!/bin/sh\n"+script), 0o755))
		}
		require.Equal(t, []int{1, 1, 1}, scans(1, 0))
		require.Equal(t, []int{2, 0, 0}, scans(2, 24*time.Hour), "nothing has changed")
		setApt("echo 'Inst bash [5.2-1] (5.2-3 Debian-Security:12 [amd64])'")
		require.Equal(t, []int{1, 1, 1}, scans(1, 24*time.Hour), "a newer update")
		setApt("echo broken $$ >&2; exit 100")
		require.Equal(t, []int{2, 1, 1}, scans(30, scanRetry), "a broken package manager")
		setApt("")
		require.Equal(t, []int{1, 1, 1}, scans(1, scanRetry), "it was repaired")
	})
}

func TestScanIsRepeatedAfterAnOutageHasSpoiledItsRefresh(t *testing.T) {
	m := newMachine(t)
	require.NoError(t, m.journal.ReportScan(&api.Inventory{}))
	m.scans = schedule{since: time.Now(), pause: scanRetry, offline: true}
	m.unreachable = true
	require.Greater(t, m.untilScan(24*time.Hour), scanRetry)
	m.unreachable = false
	require.LessOrEqual(t, m.untilScan(24*time.Hour), scanRetry)
}
