package node

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/referencetest"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// scrape returns the page that Prometheus scrapes.
func (r *running) scrape() (page string) {
	r.t.Helper()
	for start := time.Now(); !strings.Contains(page, "redflag_log_store_bytes"); page = r.scrapeOnce() {
		require.Less(r.t, time.Since(start), testwait.Patience, "the size of the log store is only left out while its query is slow")
	}
	return page
}

func (r *running) scrapeOnce() string {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, r.api+"/metrics", nil)
	require.NoError(r.t, err)
	r.operator.Key.Authorize(req, nil, time.Now())
	resp, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	require.Equal(r.t, http.StatusOK, resp.StatusCode)
	page, err := io.ReadAll(resp.Body)
	require.NoError(r.t, err)
	return string(page)
}

// names returns the names of the metrics on a page, and the number of time series.
func names(page string) (all []string, series int) {
	s := bufio.NewScanner(strings.NewReader(page))
	for s.Scan() {
		if f := strings.Fields(s.Text()); len(f) > 2 && f[1] == "TYPE" {
			all = append(all, f[2])
		} else if !strings.HasPrefix(s.Text(), "#") {
			series++
		}
	}
	return all, series
}

// busy starts a node on which one update has succeeded and another was rolled back.
func busy(t *testing.T) *running {
	t.Helper()
	r := start(t)
	meta := state.Metadata{Version: 1, Bytes: []byte("{}")}
	r.publishes(api.Artifact{
		Name: "app", Version: "1", Length: 1, SHA256: strings.Repeat("a", 64),
		InfoHash: strings.Repeat("b", 40), PieceLength: 1 << 18, OriginNode: "gone",
	}, meta)
	r.becomes("raft", api.StatusOK) // the metrics have the results of the last checks
	for i, rep := range []api.Report{
		{State: api.StateRolledBack, Failure: &api.Failure{Class: api.ErrorHealth, Message: "exit 3"}, Transfer: &api.Transfer{FromPeers: 70, FromNodes: 30, FromOtherRegions: 10}},
		{State: api.StateSucceeded, Transfer: &api.Transfer{FromPeers: 900, FromNodes: 100}},
	} {
		m := r.member(fmt.Sprint("a", i))
		id := fmt.Sprint("r", i)
		r.do("/v1/rollouts", api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: "app", Version: "1", Selector: api.Selector{Agents: []string{m.id}}}, nil)
		m.awaitCommand()
		rep.ID, rep.CommandID, rep.At = "x", id+":"+m.id, time.Now()
		require.Nil(t, m.sends(rep))
	}
	require.True(t, eventually(func() bool { return strings.Contains(r.scrape(), `result="succeeded"`) }), "outcomes are counted")
	return r
}

// TestMetrics runs all tests of the metrics on the same node.
func TestMetrics(t *testing.T) {
	t.Parallel()
	r := busy(t)
	t.Run("page", r.testMetricsPage)
	t.Run("documented", r.testMetricsAreDocumented)
	t.Run("promtool", r.testPromtool)
	t.Run("examples", r.testMonitoringExamples)
	t.Run("updates", r.testUpdateMetrics)
}

func (r *running) testMetricsPage(t *testing.T) {
	page := r.scrape()
	for _, want := range []string{
		`redflag_updates_total{artifact="app 1",class="health",region="eu",result="rolled_back"} 1`,
		`redflag_updates_total{artifact="app 1",class="",region="eu",result="succeeded"} 1`,
		`redflag_update_duration_seconds_count{result="succeeded"} 1`,
		`redflag_update_bytes_total{source="peer"} 970`,
		`redflag_update_bytes_total{source="node"} 120`,
		`redflag_update_bytes_total{source="wan"} 10`,
		`redflag_raft_leader 1`,
		`redflag_agents_enrolled{region="eu"} 2`,
		`redflag_cap_bytes_per_second{direction="upload"} +Inf`,
		`redflag_health_check_status{check="raft"} 0`,
	} {
		require.Contains(t, page, want+"\n")
	}
	families, err := r.node.metrics.Gather()
	require.NoError(t, err)
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	require.NoError(t, err)
	require.Empty(t, problems)

	resp, err := http.Get(r.api + "/metrics")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusUnauthorized, resp.StatusCode, "the metrics require a token")

	before, series := names(page)
	require.NotEmpty(t, before)
	for i := range 20 {
		r.member(fmt.Sprint("more", i)).poll(api.PollRequest{Activity: api.ActivityIdle})
	}
	after, grown := names(r.scrape())
	require.Equal(t, before, after)
	// The new requests may have used routes for the first time.
	require.LessOrEqual(t, grown, series+4, "the number of series must not grow with the number of agents")
}

const metricsIntro = `# All metrics

[Metrics and OpenTelemetry](../operations/metrics.md) says how to collect these metrics. Nodes also serve the standard
metrics of the Go runtime and of the process.

`

func (r *running) testMetricsAreDocumented(t *testing.T) {
	var families []*dto.MetricFamily
	require.True(t, eventually(func() bool {
		var err error
		families, err = r.node.metrics.Gather()
		require.NoError(t, err)
		return slices.ContainsFunc(families, func(f *dto.MetricFamily) bool { return f.GetName() == "redflag_log_store_bytes" })
	}), "the size of the log store is only left out while its query is slow")
	var page strings.Builder
	page.WriteString(metricsIntro + referencetest.Header("metric", "type", "labels", "meaning"))
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "redflag_") {
			continue
		}
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		page.WriteString(referencetest.Row(referencetest.Code(f.GetName()), strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), f.GetHelp()))
	}
	referencetest.Check(t, "../docs/reference/metrics.md", page.String())
}

// promtool accepts the page and the files in examples/monitoring.
func (r *running) testPromtool(t *testing.T) {
	tier.Programs(t, "promtool")
	run := func(stdin string, args ...string) {
		cmd := exec.CommandContext(t.Context(), "promtool", args...)
		cmd.Dir, cmd.Stdin = "../examples/monitoring", bytes.NewBufferString(stdin)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "promtool %v\n%s", args, out)
		t.Logf("promtool %s\n%s", strings.Join(args, " "), out)
	}
	run(r.scrape(), "check", "metrics")
	run("", "check", "config", "--syntax-only", "prometheus.yml")
	run("", "check", "rules", "alerts.yml")
	run("", "test", "rules", "alerts_test.yml")
}

// The alerts and the dashboard in examples/monitoring use existing metrics only.
func (r *running) testMonitoringExamples(t *testing.T) {
	all, _ := names(r.scrape())
	suffix := regexp.MustCompile(`_(bucket|count|sum)$`)
	for _, file := range []string{"alerts.yml", "dashboard.json"} {
		b, err := os.ReadFile("../examples/monitoring/" + file)
		require.NoError(t, err)
		used := regexp.MustCompile(`redflag_[a-z_]+`).FindAllString(string(b), -1)
		require.NotEmpty(t, used)
		for _, name := range used {
			base := suffix.ReplaceAllString(name, "")
			require.True(t, slices.Contains(all, name) || slices.Contains(all, base), "%s names %s", file, name)
		}
	}
}

func (r *running) testUpdateMetrics(t *testing.T) {
	var m api.UpdateMetrics
	get := func(query string) error {
		m = api.UpdateMetrics{}
		return r.operator.Do(t.Context(), http.MethodGet, "/v1/metrics/updates?"+query, nil, &m)
	}
	sum := func() (ended int64, names []string) {
		for _, s := range m.Series {
			names = append(names, s.Name)
			for _, p := range s.Points {
				for _, c := range p.Counts {
					ended += c
				}
			}
		}
		return ended, names
	}
	for by, want := range map[string][]string{
		"": {"all"}, "artifact": {"app 1"}, "region": {"eu"}, "result": {"rolled_back", "succeeded"}, "class": {"health", "none"},
	} {
		for _, step := range []string{"5m", "1h"} {
			require.NoError(t, get("from=2h&step="+step+"&by="+by))
			ended, names := sum()
			require.Equal(t, int64(2), ended)
			require.Equal(t, want, names)
		}
	}
	require.Error(t, get("step=1m"))
	require.Error(t, get("by=agent"))
	require.Error(t, get("from=1h&to=2h"))
	require.NoError(t, get("from=48h&to=24h"))
	require.Empty(t, m.Series)
}
