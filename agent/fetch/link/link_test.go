package link

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
)

const mb = 1_000_000

func config(t *testing.T) Config {
	t.Helper()
	return Config{
		DataDir: t.TempDir(), ID: "till", Meter: meter.New(nil, nil), Logger: hclog.NewNullLogger(),
		Router:      func() lan.Router { return lan.Router{} },
		Metered:     func() (*bool, bool) { return nil, false },
		RequestPoll: func() {}, OnMove: func() {}, OnRoom: func() {},
	}
}

func sized(bytes int64, p Priority) Download {
	return Download{Name: "file", Priority: p, Missing: func() int64 { return bytes }}
}

func TestMachineWithoutANodeKeepsToItsShare(t *testing.T) {
	cfg := config(t)
	l := Open(cfg)
	l.Answered(l.Report(), &api.Allowance{Site: "shop", Limit: 100 * mb, Left: 40 * mb, Share: 10 * mb, Low: true})
	begin := func(d Download) error {
		l = Open(cfg) // a restart gives nothing back
		l.Unanswered()
		reservation, err := l.Begin(t.Context(), d, nil)
		reservation.End()
		return err
	}
	require.Error(t, begin(sized(mb, Prefetch)))
	require.NoError(t, begin(sized(6*mb, Normal)))
	require.ErrorContains(t, begin(sized(6*mb, Normal)), "the data cap of site shop (an allowance of 100 MB a month) has no room for a download of 6.5 MB")
	require.NoError(t, begin(sized(60*mb, Urgent)))
	shared := sized(60*mb, Normal)
	shared.InSite = func(context.Context) bool { return true }
	require.NoError(t, begin(shared))
}

func TestEachAnswerDecidesAgainAboutAWait(t *testing.T) {
	l := Open(config(t))
	full := api.Allowance{Limit: 30 * mb}
	l.Answered(l.Report(), &full)
	reservation := l.Wait(l.Afford(sized(20*mb, Normal)))
	report := l.Report()
	l.Answered(report, &api.Allowance{Limit: 90 * mb, Granted: []string{report.Downloads[0].Key}})
	require.Empty(t, reservation.Waits())
	l.Answered(l.Report(), &full)
	require.NotEmpty(t, reservation.Waits(), "the limit was lowered again")
	l.Answered(l.Report(), nil)
	require.Empty(t, reservation.Waits())
	require.Empty(t, l.Report().Downloads)
}

func TestSumMustFitBesideRunningDownloads(t *testing.T) {
	l := Open(config(t))
	l.Answered(l.Report(), &api.Allowance{Limit: 30 * mb, Left: 25 * mb})
	reservation, err := l.Begin(t.Context(), sized(20*mb, Urgent), nil)
	require.NoError(t, err)
	require.NotNil(t, l.Afford(sized(20*mb, Normal)))
	reservation.End()
	require.Nil(t, l.Afford(sized(20*mb, Normal)))
}

func TestForgottenRouterIsNoMove(t *testing.T) {
	cfg, router, moves := config(t), lan.Router{Hardware: net.HardwareAddr{0, 1, 2, 3, 4, 5}}, 0
	cfg.Router, cfg.OnMove = func() lan.Router { return router }, func() { moves++ }
	l := Open(cfg)
	first := l.Report()
	l.Answered(first, nil)
	router, l = lan.Router{}, Open(cfg)
	require.Equal(t, first.Router, l.Report().Router)
	router.Hardware = net.HardwareAddr{0, 1, 2, 3, 4, 6}
	require.NotEqual(t, first.Router, l.Report().Router)
	require.Equal(t, 1, moves)
}

func TestShareOutlastsAVoterInsideTheSite(t *testing.T) {
	cfg := config(t)
	l := Open(cfg)
	l.Answered(l.Report(), &api.Allowance{Limit: 100 * mb, Left: 40 * mb, Share: 10 * mb, Standby: true})
	require.False(t, l.Limited())
	l = Open(cfg)
	l.Unanswered()
	_, err := l.Begin(t.Context(), sized(20*mb, Normal), nil)
	require.ErrorContains(t, err, "no room")
	_, err = l.Begin(t.Context(), sized(6*mb, Normal), nil)
	require.NoError(t, err)
}

func TestUndecidedIsNotFull(t *testing.T) {
	cfg, answer := config(t), api.Allowance{Limit: 30 * mb, Left: 30 * mb}
	polls, refused := make(chan struct{}, 2), make(chan error)
	cfg.RequestPoll = func() { polls <- struct{}{} }
	l := Open(cfg)
	l.Answered(l.Report(), &answer)
	go func() {
		_, err := l.Begin(t.Context(), sized(20*mb, Normal), nil)
		refused <- err
	}()
	<-polls
	answer.Undecided = true
	l.Answered(l.Report(), &answer)
	var held *OverDataCapError
	require.ErrorAs(t, <-refused, &held)
	require.ErrorContains(t, held, "cannot tell yet")
	reservation := l.Wait(held)
	require.Equal(t, held.Error(), reservation.Waits())
	l.Answered(l.Report(), &api.Allowance{Limit: 30 * mb})
	require.Contains(t, reservation.Waits(), "no room")
}

func TestFailedSaveIsRepeated(t *testing.T) {
	cfg, answer := config(t), &api.Allowance{Limit: 30 * mb}
	l, obstacle := Open(cfg), filepath.Join(cfg.DataDir, File)
	require.NoError(t, os.Mkdir(obstacle, 0o700))
	l.Answered(l.Report(), answer)
	require.NoError(t, os.Remove(obstacle))
	l.Answered(l.Report(), answer)
	require.True(t, Open(cfg).Limited())
}
