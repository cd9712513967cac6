package fetch

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/link"
	"redflag/api"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

func TestRelayedLayerOfACommandObeysTheDataCap(t *testing.T) {
	f := offlineFetcher(t)
	f.cfg.Link = link.Open(link.Config{
		DataDir: t.TempDir(), Meter: meter.New(nil, nil), Logger: hclog.NewNullLogger(), Router: func() lan.Router { return lan.Router{} },
		Metered: func() (*bool, bool) { return nil, false }, RequestPoll: func() {}, OnMove: func() {}, OnRoom: func() {},
	})
	f.cfg.Link.Answered(f.cfg.Link.Report(), &api.Allowance{Site: "shop", Limit: 1 << 30, Left: 1 << 20, Share: 1 << 20})
	f.cfg.Link.Unanswered()
	opened := 0
	relay := func(size, at int64) error {
		r := f.Relay(t.Context(), api.Content{SHA256: strings.Repeat("a", 64), Size: size}, at, func(context.Context) io.ReadCloser {
			opened++
			return io.NopCloser(strings.NewReader("layer"))
		})
		defer r.Close()
		_, err := io.ReadAll(r)
		return err
	}
	job := f.Begin(api.Command{Kind: api.KindInstall}, api.Transfer{}, hclog.NewNullLogger())
	defer job.End()
	job.terms.Images = true
	require.ErrorIs(t, relay(2<<20, 0), contentstore.ErrHeld)
	require.Zero(t, opened, "the registry was not asked")
	require.NoError(t, relay(2<<20, 2<<20-5), "the rest fits")
}
