package fetch

import (
	"bytes"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/local"
	"redflag/agent/fetch/swarm"
	"redflag/api"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
)

func TestFileOfARepositoryIsBilledAndNeedsRoom(t *testing.T) {
	const size, token = 200_000, "s3cret"
	content := bytes.Repeat([]byte("rpm!"), size/4)
	var requests atomic.Int32
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch n := requests.Add(1); {
		case r.URL.Path == "/broken.rpm":
			panic(http.ErrAbortHandler)
		case r.URL.RawQuery != token:
			w.WriteHeader(http.StatusForbidden)
		case n == 1:
			_, _ = w.Write(content[:size/2])
			panic(http.ErrAbortHandler)
		default:
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
		}
	}))
	defer origin.Close()

	log, counts := hclog.NewNullLogger(), meter.New(nil, func(net.Addr) bool { return false })
	dataCap := link.Open(link.Config{
		DataDir: t.TempDir(), Meter: counts, Logger: log, Router: func() lan.Router { return lan.Router{} },
		Metered: func() (*bool, bool) { return nil, false }, RequestPoll: func() {},
	})
	dataCap.Answered(dataCap.Report(), &api.Allowance{Limit: 1e6, Left: 3 * size / 2, Share: 3 * size / 2})
	dataCap.Unanswered()
	f := offlineFetcher(t)
	f.cfg.Meter, f.cfg.Link = counts, dataCap
	job := f.Begin(api.Command{}, api.Transfer{}, log)
	job.SetTerms(Terms{Priority: link.Normal, Packages: true, CountsBytes: true})
	f.origins = &http.Client{Transport: swarm.New(swarm.Config{Meter: counts, Nodes: &nodes.Client{}, Limits: swarm.NewLimits(swarm.LimitsConfig{Logger: log})}).OriginTransport()}
	t.Chdir(t.TempDir()) // on macOS, the whole path would be too long for a socket
	const socket = "s"
	ln, err := net.Listen("unix", socket)
	require.NoError(t, err)
	srv := &httptest.Server{Listener: ln, Config: &http.Server{Handler: f.routes(false)}}
	srv.Start()
	defer srv.Close()
	path := filepath.Join(t.TempDir(), "curl.rpm")
	get := func(query, name string, size int64) error {
		return local.New(socket).GetFromRepository(t.Context(), local.RepositoryFile{BaseURL: origin.URL + "/?" + query, URL: origin.URL + name, Size: size}, path)
	}

	require.NoError(t, get(token, "/curl.rpm", size))
	got, _ := os.ReadFile(path)
	require.True(t, bytes.Equal(content, got))
	require.InEpsilon(t, size, counts.Read().Bytes[meter.Packages][meter.Down], 0.1, "the download has continued")
	require.EqualValues(t, size, job.Transfer().Total)

	require.True(t, local.IsHeld(get(token, "/curl.rpm", size)))
	require.EqualValues(t, 2, requests.Load())

	err = get("wrong", "/curl.rpm", 10)
	require.ErrorContains(t, err, "403")
	require.Equal(t, api.CodeDenied, api.CodeOf(err))
	err = get(token, "/broken.rpm", 10)
	require.ErrorContains(t, err, "broken.rpm")
	require.NotContains(t, err.Error(), token)
}
