package replica

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry/otlp"
	"redflag/node/web"
)

// The service names of nodes and agents in OpenTelemetry.
const (
	ServiceNode  = "redflag-node"
	ServiceAgent = "redflag-agent"
)

// Traced records a trace span for each request of an operator that is not read-only. It is
// the root of the trace.
func (rp *Replica) Traced(h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead || !rp.Export.Traces() {
			return h(r)
		}
		began, id := time.Now(), newSpan()
		out, err := h(r.WithContext(otlp.WithSpan(r.Context(), id)))
		rp.Export.Span(otlp.Span{
			Trace: api.Correlation(r.Context()), ID: id, Name: r.Pattern, Server: true, From: began, To: time.Now(),
			Attributes: map[string]string{"url.path": r.URL.Path}, Error: reason(err),
		})
		return out, err
	}
}

// traceApply records the span from proposing a change until this node has applied it, if a
// request is waiting for it. The span of a new rollout is the parent of the spans of its
// commands.
func (rp *Replica) traceApply(ctx context.Context, began time.Time, entry any, index uint64, err error) {
	parent, ok := otlp.SpanOf(ctx)
	if !ok || !rp.Export.Traces() {
		return
	}
	s := otlp.Span{
		Trace: api.Correlation(ctx), ID: newSpan(), Parent: parent, Name: fmt.Sprintf("raft apply %T", entry),
		From: began, To: time.Now(), Error: reason(err), Attributes: map[string]string{"redflag.index": fmt.Sprint(index)},
	}
	s.Name = strings.Replace(s.Name, "state.", "", 1)
	if r, ok := entry.(state.CreateRollout); ok {
		s.ID = spanOfRollout(s.Trace, r.ID)
		s.Attributes["redflag.rollout"] = r.ID
	}
	rp.Export.Span(s)
}

func spanOfRollout(trace, id string) otlp.SpanID { return otlp.IDOf(trace, "rollout", id) }

// TraceCommand records the spans of a finished command: the time until a poll fetched it, the
// time until the agent started it, and the steps that the agent has measured. The agent
// reports only their durations, so each step starts where the one before ended.
func (rp *Replica) TraceCommand(c *api.Command) {
	if !rp.Export.Traces() || c.CorrelationID == "" || c.EndedAt.IsZero() {
		return
	}
	id := otlp.IDOf(c.CorrelationID, "command", c.ID)
	whole := otlp.Span{
		Trace: c.CorrelationID, ID: id, Parent: spanOfRollout(c.CorrelationID, c.RolloutID),
		Name: "command " + string(c.Kind), From: c.CreatedAt, To: c.EndedAt,
		Attributes: map[string]string{
			"redflag.command": c.ID, "redflag.agent": c.AgentID, "redflag.region": c.Region, "redflag.rollout": c.RolloutID,
			"redflag.artifact": c.Artifact, "redflag.version": c.Version, "redflag.state": string(c.State),
		},
	}
	if c.Failure != nil {
		whole.Error = c.Failure.String()
	}
	rp.Export.Span(whole)
	part := func(name string, from, to time.Time) {
		if !from.IsZero() && !to.Before(from) {
			rp.Export.Span(otlp.Span{Trace: c.CorrelationID, ID: otlp.IDOf(c.CorrelationID, "command", c.ID, name), Parent: id, Name: name, From: from, To: to})
		}
	}
	if c.LeasedAt.IsZero() {
		return
	}
	part("wait for poll", c.CreatedAt, c.LeasedAt)
	at := c.LeasedAt
	if !c.StartedAt.IsZero() {
		part("begin", c.LeasedAt, c.StartedAt)
		at = c.StartedAt
	}
	if c.Log == nil {
		return
	}
	for _, s := range c.Log.Steps {
		end := at.Add(time.Duration(s.Millis) * time.Millisecond)
		part(s.Name, at, end)
		at = end
	}
}

func newSpan() (id otlp.SpanID) {
	_, _ = rand.Read(id[:]) // crypto/rand never fails; it aborts the program
	return id
}

// reason returns the description of an error for a span, empty for nil.
func reason(err error) string {
	if err == nil {
		return ""
	}
	return string(api.CodeOf(err)) + ": " + err.Error()
}
