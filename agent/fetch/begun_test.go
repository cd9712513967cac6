package fetch

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/meter"
	"redflag/p2p/contentstore"
)

// downloading is a command that waits for its files.
type downloading struct{ Commands }

func (downloading) Patient(meter.Purpose) bool { return true }

func TestPaidDeltaWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kernel := api.Content{SHA256: deltaproto.SumOf(nil)}
		form := deltaproto.CompactWithin(8 << 30)
		notes := begunDeltas{t.TempDir()}
		notes.begin(kernel, form) // before a restart

		began := time.Now()
		m := &Mirror{log: hclog.NewNullLogger(), begun: notes, rebuilding: make(chan struct{}, 1)}
		m.cfg.Memory = func() (int64, bool) { return int64(time.Since(began).Minutes()) << 20, true }
		m.ServeCommands(downloading{})
		require.Equal(t, form, m.formFor(kernel))
		apply := func(ctx context.Context, mib int64) error {
			notes.begin(kernel, form)
			fine := func() error { return nil }
			return m.outlastShortage(ctx, kernel, func() error { return m.Alone(ctx, rebuild.Needs{Memory: mib << 20}, fine) }, fine)
		}
		require.ErrorIs(t, apply(t.Context(), 60), contentstore.ErrHeld, "a person does not wait")

		command := m.ForCommand(t.Context(), meter.Packages, nil)
		told := make(chan bool, 1)
		time.AfterFunc(memoryPause/2, func() { told <- m.WaitsForMemory() })
		require.NoError(t, apply(command, 60))
		require.True(t, <-told)
		require.False(t, m.WaitsForMemory())
		require.Equal(t, time.Hour, time.Since(began))

		err := apply(command, 800)
		require.ErrorIs(t, err, rebuild.ErrMemory)
		require.NotErrorIs(t, err, contentstore.ErrHeld)
		require.Equal(t, memoryPatience, time.Since(began), "since the first shortage")
	})
}

func TestIdlePollsKeepTheReadingOfMemory(t *testing.T) {
	spare := int64(8 << 30)
	m := &Mirror{}
	m.cfg.Memory = func() (int64, bool) { return spare, true }
	first := m.lastMemory()
	spare = 1 << 20
	m.Polled(&api.PollResponse{})
	require.Equal(t, first, m.lastMemory())
	m.Polled(&api.PollResponse{Commands: make([]api.Command, 1)})
	require.Equal(t, spare, m.lastMemory())
}

func TestLighterFormOnlyIfItHelps(t *testing.T) {
	opened := deltaproto.CompactWithin(8 << 30)
	for _, tc := range []struct {
		got  deltaproto.Form
		err  error
		want bool
	}{
		{opened, rebuild.ErrOtherBytes, true},
		{opened, hasPrograms("none"), true},
		{opened, rebuild.ErrMemory, true},
		{opened, errFastLink, false},
		{opened, errOvertaken, false},
		{opened, contentstore.ErrNoLink, false},
		{deltaproto.Compact, rebuild.ErrOtherBytes, false},
		{deltaproto.Compact, rebuild.ErrMemory, true},
		{"", rebuild.ErrMemory, false}, // from a node of 1.0.0
	} {
		o := offered{Answer: deltaproto.Answer{Form: tc.got}, req: deltaproto.Request{Form: opened}}
		require.Equal(t, tc.want, o.lighterMayDo(tc.err), "%s: %v", tc.got, tc.err)
		require.False(t, o.failsForKernel(nil))
		require.False(t, o.failsForKernel(errors.Join(contentstore.ErrHeld, tc.err)))
		o.req.Form = deltaproto.Quick
		require.False(t, o.lighterMayDo(tc.err), "whatever the node answers")
	}
}
