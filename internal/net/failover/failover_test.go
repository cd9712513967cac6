package failover

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	_ "redflag/internal/testing/testwait" // these tests have real timers
)

// The first server takes its time with an upload. Only if it answers nothing else does the second one get the file.
func TestUploadThatStandsStill(t *testing.T) {
	stallTime = 20 * time.Millisecond
	for name, alive := range map[string]bool{"a slow node": true, "a node that is gone": false} {
		t.Run(name, func(t *testing.T) {
			asked := make(chan struct{}, 1)
			first := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				switch {
				case !alive && r.Method == http.MethodGet:
					panic(http.ErrAbortHandler)
				case !alive:
					<-t.Context().Done()
				case r.Method == http.MethodGet:
					select {
					case asked <- struct{}{}:
					default:
					}
				default:
					<-asked
					<-asked
				}
			}))
			t.Cleanup(first.Close)
			var received atomic.Int64
			second := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				n, _ := io.Copy(io.Discard, r.Body)
				received.Add(n)
			}))
			t.Cleanup(second.Close)

			client := &api.Client{Servers: []string{first.URL, second.URL}}
			require.NoError(t, Do(t.Context(), client, func() error {
				return Upload(t.Context(), client, "/file", strings.NewReader("file"), 4, nil)
			}))
			require.Equal(t, alive, received.Load() == 0)
		})
	}
}

func TestDownloadFromANodeThatIsLost(t *testing.T) {
	stallTime = 20 * time.Millisecond
	for name, closes := range map[string]bool{"it closes the connection": true, "it says nothing more": false} {
		t.Run(name, func(t *testing.T) {
			first := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/file" {
					_, _ = io.WriteString(w, "fi")
					_ = http.NewResponseController(w).Flush()
					if !closes {
						<-r.Context().Done()
					}
				}
				panic(http.ErrAbortHandler)
			}))
			defer first.Close()
			second := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "file") }))
			defer second.Close()

			client := &api.Client{Servers: []string{first.URL, second.URL}}
			var got []byte
			require.NoError(t, Do(t.Context(), client, func() error {
				return Download(t.Context(), client, "/file", func(body io.Reader) (err error) {
					got, err = io.ReadAll(body)
					return err
				})
			}))
			require.Equal(t, "file", string(got))
		})
	}
}

func TestWhatIsRepeated(t *testing.T) {
	node := httptest.NewServer(http.NotFoundHandler())
	defer node.Close()
	for code, want := range map[api.Code]int{api.CodeIndeterminate: 3, api.CodeUnavailable: 1, api.CodeDenied: 1} {
		calls := 0
		client := &api.Client{Servers: []string{node.URL, node.URL + "/2", node.URL + "/3"}}
		err := Do(t.Context(), client, func() error {
			calls++
			return api.Errorf(code, "no")
		})
		require.Equal(t, code, api.CodeOf(err))
		require.Equal(t, want, calls, code)
	}
}
