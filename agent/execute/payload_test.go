package execute

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/imported"
	"redflag/api"
)

func TestCopyFromAStickOutlastsTheFetchWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		cmd := m.offer(1, "app", "1", time.Hour, api.Terms{FetchAhead: true, FetchWindows: "00:00-00:01"})
		target := m.shelf.signed[api.TargetPath("app", "1")]
		require.NoError(t, imported.In(m.dir).Add(api.Content{SHA256: target.SHA256, Size: target.Length}, strings.NewReader("payload 1")))
		m.shelf.roomTakes = 2 * time.Minute
		m.send(cmd)
		m.runs()
		require.Equal(t, "succeeded", m.after(3*time.Minute, 1))
	})
}

func TestBytesOfADownloadCountAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.shelf.onFetch = func(ctx context.Context, _ func(api.Transfer)) error { // one byte arrives
			<-ctx.Done()
			return ctx.Err()
		}
		m.send(m.offer(1, "app", "1", 0, api.Terms{}))
		stop := m.runs()
		stop()
		m.shelf.onFetch = nil
		m.boot()
		require.EqualValues(t, 1+len("payload 1"), m.work().Transfer.FromPeers)
	})
}

func TestPayloadThatArrivesAsTheFetchWindowClosesIsInstalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.shelf.roomTakes = 2 * time.Minute // the download then succeeds, although it has been interrupted
		m.send(m.offer(1, "app", "1", 0, api.Terms{FetchAhead: true, FetchWindows: "00:00-00:01"}))
		m.runs()
		require.Equal(t, "succeeded", m.after(3*time.Minute, 1))
	})
}
