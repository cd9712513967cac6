package fetch

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

func TestPaidDeltaWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kernel := api.Content{SHA256: deltaproto.SumOf(nil)}
		form := deltaproto.CompactWithin(8 << 30)
		notes := begunDeltas{t.TempDir()}
		notes.begin(kernel, form) // before a restart

		began := time.Now()
		f := offlineFetcher(t)
		f.rebuilds.begun = notes
		f.rebuilds.memory = func() (int64, bool) { return int64(time.Since(began).Minutes()) << 20, true }
		job := f.Begin(api.Command{}, api.Transfer{}, f.log)
		job.SetTerms(Terms{Packages: true, WaitsForLink: true})
		require.Equal(t, form, f.rebuilds.formFor(kernel))
		ctx := t.Context()
		apply := func(d *download, mib int64) error {
			notes.begin(kernel, form)
			fine := func() error { return nil }
			return f.rebuilds.applyWhenMemoryAllows(ctx, d, kernel, func() error { return f.rebuilds.exclusively(ctx, rebuild.Needs{Memory: mib << 20}, fine) }, fine)
		}
		require.ErrorIs(t, apply(&download{}, 60), contentstore.ErrHeld, "a person does not wait")

		command := commandDownload(meter.Packages, File{})
		told := make(chan bool, 1)
		time.AfterFunc(memoryPause/2, func() { told <- job.Status().WaitsForMemory })
		require.NoError(t, apply(command, 60))
		require.True(t, <-told)
		require.False(t, job.Status().WaitsForMemory)
		require.Equal(t, time.Hour, time.Since(began))

		err := apply(command, 800)
		require.ErrorIs(t, err, rebuild.ErrMemory)
		require.NotErrorIs(t, err, contentstore.ErrHeld)
		require.Equal(t, memoryPatience, time.Since(began), "since the first shortage")
	})
}

func TestIdlePollsKeepTheReadingOfMemory(t *testing.T) {
	spare := int64(8 << 30)
	f := &Fetcher{rebuilds: &rebuilds{memory: func() (int64, bool) { return spare, true }}}
	first := f.rebuilds.lastMemory()
	spare = 1 << 20
	f.HandlePoll(&api.PollResponse{})
	require.Equal(t, first, f.rebuilds.lastMemory())
	f.HandlePoll(&api.PollResponse{Commands: make([]api.Command, 1)})
	require.Equal(t, spare, f.rebuilds.lastMemory())
}

func TestLighterFormOnlyIfItHelps(t *testing.T) {
	opened := deltaproto.CompactWithin(8 << 30)
	for _, tc := range []struct {
		got  deltaproto.Form
		err  error
		want bool
	}{
		{opened, rebuild.ErrOtherBytes, true},
		{opened, checkPrograms("none"), true},
		{opened, rebuild.ErrMemory, true},
		{opened, errFastLink, false},
		{opened, errOvertaken, false},
		{opened, contentstore.ErrNoLink, false},
		{deltaproto.Compact, rebuild.ErrOtherBytes, false},
		{deltaproto.Compact, rebuild.ErrMemory, true},
		{deltaproto.Quick, rebuild.ErrMemory, false},
	} {
		o := offered{Answer: deltaproto.Answer{Form: tc.got}, req: deltaproto.Request{Form: opened}}
		require.Equal(t, tc.want, o.simplerFormMayWork(tc.err), "%s: %v", tc.got, tc.err)
		require.False(t, o.mayBeDueToKernelImage(nil))
		require.False(t, o.mayBeDueToKernelImage(errors.Join(contentstore.ErrHeld, tc.err)))
		o.req.Form = deltaproto.Quick
		require.False(t, o.simplerFormMayWork(tc.err), "whatever the node answers")
	}
}
