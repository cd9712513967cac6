package upgrade

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
)

// checkPrograms requires that programs which were written for the newest release still get their answers. shift is how far
// the clock of the nodes is ahead.
func (r released) checkPrograms(shift time.Duration) {
	compat.Compare(r.T, r.version, "metrics.txt", r.lines("metrics.txt"), r.metrics())
	r.replayRequests(shift)
	r.checkExitCodes()
}

var (
	sample     = regexp.MustCompile(`(?m)^([a-z_]+)(?:\{(.*?)\})? `)
	labelValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

// metrics returns each metric of all nodes with its labels, as the API token of Prometheus gets them.
func (r released) metrics() []string {
	token, err := os.ReadFile(r.Path("prometheus.token"))
	require.NoError(r.T, err)
	var now []string
	for _, n := range r.nodes {
		req, err := http.NewRequestWithContext(r.T.Context(), http.MethodGet, "http://"+n.api+"/metrics", nil)
		require.NoError(r.T, err)
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		resp, err := http.DefaultClient.Do(req)
		require.NoError(r.T, err)
		page, err := io.ReadAll(resp.Body)
		require.NoError(r.T, errors.Join(err, resp.Body.Close()))
		require.Equal(r.T, http.StatusOK, resp.StatusCode, "%s", page)
		for _, m := range sample.FindAllStringSubmatch(string(page), -1) {
			line := m[1]
			if m[2] != "" {
				line += "{" + labelValue.ReplaceAllString(m[2], "") + "}"
			}
			now = append(now, line)
		}
	}
	slices.Sort(now)
	return slices.Compact(now)
}

// lines reads a recording.
func (r released) lines(file string) []string {
	b, err := os.ReadFile(compat.File(r.version, file))
	require.NoError(r.T, err)
	return strings.Split(strings.TrimSpace(string(b)), "\n")
}

// replayRequests repeats the requests of the released version's CLI. A current node must answer
// with the same status, and no field may change its type. TestReleasedAPI looks for missing fields.
func (r released) replayRequests(shift time.Duration) {
	requests, err := compat.Requests(compat.File(r.version, "requests.jsonl"))
	require.NoError(r.T, err)
	require.Greater(r.T, len(requests), 50)
	var credential struct {
		Token string           `json:"token"`
		Key   *api.OperatorKey `json:"key"`
	}
	require.NoError(r.T, harness.ReadJSON(r.Path("eu1", "operator.json"), &credential))
	for _, one := range requests {
		req, err := http.NewRequestWithContext(r.T.Context(), one.Method, "http://"+r.nodes[0].api+one.Path, bytes.NewReader(one.Body))
		require.NoError(r.T, err)
		req.Header.Set("Authorization", "Bearer "+credential.Token)
		if credential.Key != nil {
			signed := one.Body
			if api.IsStream(req) {
				signed = nil
			}
			credential.Key.Authorize(req, signed, time.Now().Add(shift))
		}
		resp, err := http.DefaultClient.Do(req)
		require.NoError(r.T, err)
		answer, err := io.ReadAll(resp.Body)
		require.NoError(r.T, errors.Join(err, resp.Body.Close()))
		what := one.Method + " " + strings.SplitN(one.Path, "?", 2)[0]
		old, now := []string{what + " succeeds"}, []string{}
		if resp.StatusCode/100 == one.Status/100 {
			now = old
		}
		if one.Status/100 == 2 {
			for _, line := range compat.OtherTypes(one.Shape, compat.Shape(answer)) {
				if !strings.Contains(line, ".line.") { // each message of the log has its own facts, and "next" is not the same in all
					old = append(old, what+" "+line)
				}
			}
		}
		if !slices.Equal(old[:1], now[:min(1, len(now))]) {
			r.T.Logf("redflag %s: %s %s: %d instead of %d: %.300s", one.Command, one.Method, one.Path, resp.StatusCode, one.Status, answer)
		}
		compat.Compare(r.T, r.version, "requests", old, now)
	}
}

// checkExitCodes repeats commands that fail.
func (r released) checkExitCodes() {
	for _, line := range r.lines("exitcodes.txt") {
		code, rest, _ := strings.Cut(line, " ")
		command, _, _ := strings.Cut(rest, " | ")
		got, errOut := r.exitCode(command)
		if got != code {
			r.T.Logf("redflag %s: %s", command, errOut)
		}
		compat.Compare(r.T, r.version, "exitcodes.txt", []string{command + ": " + code}, []string{command + ": " + got})
	}
}

// exitCode runs a line of compat/mistakes.txt.
func (r released) exitCode(command string) (code, stderr string) {
	require.NoError(r.T, os.MkdirAll(r.Path("in"), 0o700))
	require.NoError(r.T, os.WriteFile(r.Path("in", "other.bin"), []byte("other\n"), 0o600))
	args := strings.Fields(strings.NewReplacer("DIR", r.Dir, "not a version", "not/a/version").Replace(command))
	_, stderr, err := r.Try(args...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return strconv.Itoa(exit.ExitCode()), stderr
	}
	require.NoError(r.T, err)
	return "0", stderr
}
