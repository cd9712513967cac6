package monitoring

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
	"redflag/node/identity"
)

const (
	stormPause = 20 * time.Millisecond // between two lines of an agent: 50 a second
	stormWord  = "a line of the storm"
)

// stormy is a whole agent in this process: its own data directory, spool,
// certificate and polls.
type stormy struct {
	id     string
	out    *telemetry.Output
	log    hclog.Logger
	stderr started
}

// started is an agent's standard error, which tells when its log is spooled.
type started struct {
	once sync.Once
	done chan struct{}
}

func (s *started) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(`"agent started"`)) {
		s.once.Do(func() { close(s.done) })
	}
	return len(p), nil
}

// TestLogStorm: many agents log through nodes of which one is killed half-way,
// and every line that was spooled is found exactly once.
func TestLogStorm(t *testing.T) {
	t.Parallel()
	agents, lasts := 12, 3*time.Second
	if tier.Long() {
		agents, lasts = 200, 20*time.Second
	}
	m := harness.NewMesh(t)
	procs := m.Cluster()
	token := m.Run("token", "create", "--seats", fmt.Sprint(agents))

	ctx, stop := context.WithCancel(t.Context())
	var running errgroup.Group
	defer func() {
		stop()
		require.NoError(t, running.Wait())
	}()
	regions, via := []string{"eu", "us", "ap"}, []string{"n1", "n2", "n3"}
	all := make([]*stormy, agents)
	for i := range all {
		s := &stormy{id: fmt.Sprintf("storm-%03d", i), stderr: started{done: make(chan struct{})}}
		s.out = telemetry.NewOutput(&s.stderr)
		s.log = telemetry.NewLogger("storm", s.out, false)
		all[i] = s
		a, err := agent.New(agent.Config{
			ID: s.id, Region: regions[i%3], Nodes: []string{procs[via[i%3]].Runtime.Mesh}, Token: token,
			DataDir: m.Path(s.id), SwarmAddr: "127.0.0.1:0", Version: "storm",
			LogOutput: s.out, Logger: telemetry.NewLogger("agent", s.out, false),
		})
		require.NoError(t, err)
		running.Go(func() error { return a.Run(ctx) })
	}
	for _, s := range all {
		select {
		case <-s.stderr.done:
		case <-time.After(testwait.Patience):
			require.Fail(t, "an agent does not start", s.id)
		}
	}

	lines := int(lasts / stormPause)
	var storm errgroup.Group
	for _, s := range all {
		storm.Go(func() error { return s.write(ctx, lines) })
	}
	time.Sleep(lasts / 2)
	procs["n2"].Kill()
	require.NoError(t, storm.Wait())
	require.NoError(t, os.Remove(m.Path("n2", "runtime.json")))
	procs["n2"].Start() // the lines that it had accepted exist only on its disk
	m.Eventually("the killed node is back", func() bool { return harness.ReadJSON(m.Path("n2", "runtime.json"), &procs["n2"].Runtime) == nil })

	missing, total := all, 0
	require.Eventually(t, func() bool {
		missing = slices.DeleteFunc(slices.Clone(missing), func(s *stormy) bool {
			found := stormLines(m, s.id)
			for n, times := range found {
				require.Equal(t, 1, times, "line %d of %s", n, s.id)
			}
			if len(found) < lines {
				return false
			}
			total += len(found)
			return true
		})
		return len(missing) == 0
	}, testwait.Patience, time.Second, "every line is found")
	require.Equal(t, agents*lines, total)
	t.Logf("%d agents spooled %d lines in %s through three nodes, one of which was killed: %d found, each once", agents, agents*lines, lasts, total)
}

// write logs at its pace, and catches up when the machine was busy.
func (s *stormy) write(ctx context.Context, lines int) error {
	tick := time.NewTicker(stormPause)
	defer tick.Stop()
	began := time.Now()
	for n := 0; n < lines; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		for ; n < lines && time.Duration(n)*stormPause <= time.Since(began); n++ {
			s.log.Info(stormWord, "n", n)
		}
	}
	return nil
}

// stormLines counts how often each line of an agent is found through the first
// node.
func stormLines(m *harness.Mesh, id string) map[int]int {
	m.T.Helper()
	var credential identity.Credential
	require.NoError(m.T, harness.ReadJSON(m.Path("n1", "operator.json"), &credential))
	client := &api.Client{Servers: []string{m.First.Runtime.API}, Key: credential.Key, HTTP: http.DefaultClient, Timeout: testwait.Patience}
	found := map[int]int{}
	q := url.Values{"agent": {id}, "limit": {"2000"}}
	for {
		var page struct {
			Items  []api.LogLine
			Next   string
			Silent []string
		}
		if err := client.Do(m.T.Context(), http.MethodGet, "/v1/logs?"+q.Encode(), nil, &page); err != nil || len(page.Silent) > 0 {
			m.T.Logf("not everybody answers: %v %s", err, strings.Join(page.Silent, ", "))
			return found
		}
		for _, l := range page.Items {
			var line struct {
				Message string `json:"@message"`
				N       int    `json:"n"`
			}
			require.NoError(m.T, json.Unmarshal(l.Line, &line))
			if line.Message == stormWord {
				found[line.N]++
			}
		}
		if page.Next == "" {
			return found
		}
		q.Set("after", page.Next)
	}
}
