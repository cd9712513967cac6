package apt

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// reportsTo listens at a socket as an agent that delivers nothing, and returns the downloads that it is told of.
func reportsTo(t *testing.T, socket string) chan local.Fetched {
	t.Helper()
	reports := make(chan local.Fetched, 10)
	routes := http.NewServeMux()
	routes.HandleFunc(local.PathLimit, func(w http.ResponseWriter, _ *http.Request) {
		assert.NoError(t, json.NewEncoder(w).Encode(api.Unlimited))
	})
	routes.HandleFunc(local.PathFetched, func(_ http.ResponseWriter, r *http.Request) {
		var f local.Fetched
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&f))
		reports <- f
	})
	ln, err := net.Listen("unix", socket)
	require.NoError(t, err)
	agent := &httptest.Server{Listener: ln, Config: &http.Server{Handler: routes}}
	agent.Start()
	t.Cleanup(agent.Close)
	return reports
}

func TestOwnDownloadsAreReported(t *testing.T) {
	const own = "/usr/lib/apt/methods/http"
	if _, err := os.Stat(own); err != nil {
		tier.Missing(t, "needs apt")
	}
	modified := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", modified, strings.NewReader(strings.Repeat("x", 70_000)))
	}))
	defer origin.Close()
	socket := filepath.Join(t.TempDir(), local.CommandSocket)
	reports := reportsTo(t, socket)

	in, requests := io.Pipe()
	from, out := io.Pipe()
	defer requests.Close()
	go func() {
		_ = out.CloseWithError(Run(t.Context(), Config{Scheme: "http", Own: own, Socket: socket, In: in, Out: out}))
	}()
	answers := bufio.NewReader(from)
	acquire := func(fields ...Field) {
		address := strings.Replace(origin.URL, "//", "//shop:secret@", 1) + "/tool.deb"
		fields = append(fields, Field{"URI", address}, Field{"Filename", filepath.Join(t.TempDir(), "tool.deb")})
		_, err := io.WriteString(requests, NewMessage(codeAcquire, "URI Acquire", fields...).String())
		require.NoError(t, err)
		var msg Message
		for msg.Code != codeDone {
			msg, err = ReadMessage(answers)
			require.NoError(t, err)
			require.NotEqual(t, codeFailure, msg.Code, msg.String())
		}
	}

	acquire()
	acquire(Field{"Last-Modified", modified.Format(http.TimeFormat)})
	require.Len(t, reports, 1, "an unchanged file is no download")
	require.Equal(t, local.Fetched{Host: "127.0.0.1", Bytes: 70_000}, <-reports)
}
