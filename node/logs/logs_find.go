package logs

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry/logstore"
	"redflag/node/nodes"
	"redflag/node/view"
	"redflag/node/web"
)

// logsTimeout is the time that the other nodes have for a search.
const logsTimeout = 10 * time.Second

// Find searches the log lines of all nodes and returns a page of them, sorted by time.
// ?order=newest begins with the newest line.
func (l *Logs) Find(r *http.Request) (any, error) {
	q, err := logQuery(r)
	if err != nil {
		return nil, err
	}
	v := view.Of(r.Context(), l.replica)
	if !v.Whole() {
		if q.Sources = v.Names().Agents; len(q.Sources) == 0 {
			return api.LogPage{Items: []api.LogLine{}}, nil
		}
	}
	own, err := l.store.Find(r.Context(), q)
	if err != nil {
		return nil, err
	}
	answers := []api.LogAnswer{own}
	others := nodes.Ask[api.LogAnswer](r.Context(), l.nodes, nodes.Request{Path: "/v1/mesh/logs", Body: q, Within: logsTimeout, Quiet: true})
	for _, a := range others {
		answers = append(answers, a.Value)
	}
	lines, more := mergeLogs(answers, q)
	page := api.LogPage{Items: lines, Silent: nodes.Silent(l.nodes, others)}
	if more && len(lines) > 0 {
		page.Next = cursorOf(lines[len(lines)-1])
	}
	page.Items = slices.DeleteFunc(lines, v.Hides)
	return page, nil
}

// mergeLogs merges the pages of several nodes. It stops at the end of the first incomplete page: the
// next lines of that node may belong before lines of other nodes.
func mergeLogs(answers []api.LogAnswer, q api.LogQuery) (lines []api.LogLine, more bool) {
	lines = []api.LogLine{}
	var end *api.LogLine
	for _, a := range answers {
		lines = append(lines, a.Lines...)
		if a.More && len(a.Lines) > 0 {
			last := a.Lines[len(a.Lines)-1]
			if end == nil || q.Compare(last, *end) < 0 {
				end = &last
			}
		}
	}
	slices.SortFunc(lines, q.Compare)
	lines = slices.CompactFunc(lines, func(a, b api.LogLine) bool { return a.Compare(b) == 0 })
	if end != nil {
		k, _ := slices.BinarySearchFunc(lines, *end, q.Compare)
		lines, more = lines[:k+1], true
	}
	if len(lines) > q.Limit {
		lines, more = lines[:q.Limit], true
	}
	return lines, more
}

// FindHere returns matching lines of this node to another node.
func (l *Logs) FindHere(r *http.Request, q api.LogQuery) (any, error) {
	return l.store.Find(r.Context(), q)
}

func logQuery(r *http.Request) (api.LogQuery, error) {
	v := r.URL.Query()
	q := api.LogQuery{Correlation: v.Get("correlation"), Source: v.Get("agent"), Grep: v.Get("grep"), Level: v.Get("level"), Limit: web.MaxPage}
	if node := v.Get("node"); node != "" {
		q.Source = node
	}
	if q.Correlation != "" && !api.ValidCorrelationID(q.Correlation) {
		return q, api.Errorf(api.CodeInvalid, "%.64q is not a correlation ID", q.Correlation).WithHint("it has 32 hex digits; redflag rollout show prints it")
	}
	if q.Level != "" && !logstore.IsLevel(q.Level) {
		return q, api.Errorf(api.CodeInvalid, "log level %.32q is not known", q.Level).WithHint("use debug, info, warn or error")
	}
	if len(q.Grep) > 256 {
		return q, api.Errorf(api.CodeInvalid, "the search text is too long").WithHint("use at most 256 bytes")
	}
	switch order := v.Get("order"); order {
	case "", "oldest":
	case "newest":
		q.Newest = true
	default:
		return q, api.Errorf(api.CodeInvalid, "order %.32q is not known", order).WithHint("use oldest or newest")
	}
	var err error
	if s := v.Get("limit"); s != "" {
		if q.Limit, err = strconv.Atoi(s); err != nil || q.Limit < 1 || q.Limit > logstore.MaxPage {
			return q, api.Errorf(api.CodeInvalid, "limit %.20q is out of range", s).WithHint("use 1 to %d", logstore.MaxPage)
		}
	}
	for name, into := range map[string]*time.Time{"since": &q.Since, "until": &q.Until} {
		if *into, err = web.Moment(v.Get(name)); err != nil {
			return q, err
		}
	}
	if s := v.Get("after"); s != "" {
		b, err := base64.RawURLEncoding.DecodeString(s)
		q.After = &api.LogLine{}
		if err != nil || json.Unmarshal(b, q.After) != nil {
			return q, web.NotACursor(s)
		}
	}
	return q, nil
}

func cursorOf(l api.LogLine) string {
	l.Line = json.RawMessage("null")
	b, _ := json.Marshal(l) // cannot fail: LogLine has only simple fields
	return base64.RawURLEncoding.EncodeToString(b)
}
