package access

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
	"redflag/node/web"
)

// put sends a body to the server and returns what the handler has read of it.
func (s *gated) put(body io.Reader) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPut, s.operator.Servers[0]+"/v1/echo", body)
	require.NoError(s.t, err)
	req.Header.Set("Authorization", "Bearer "+s.Token)
	resp, err := s.operator.HTTP.Do(req)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	require.Equal(s.t, http.StatusOK, resp.StatusCode)
	b, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return string(b)
}

// The audit log contains the body also if the request does not say its length. The
// handler gets all of it.
func TestAuditRecordsChunkedBodies(t *testing.T) {
	s := serve(t)
	// net/http does not know the length of this reader, and sends chunks.
	require.Equal(t, `{"values":1}`, s.put(io.MultiReader(strings.NewReader(`{"values"`), strings.NewReader(`:1}`))))
	log := s.records()
	last := log[len(log)-1]
	require.Equal(t, []string{api.Founder, "PUT /v1/echo", `{"values":1}`}, []string{last.Who, last.Action, last.Detail})
}

// A body may be any bytes, but every node must be able to apply the audit record.
func TestAuditRecordsBinaryBodies(t *testing.T) {
	s := serve(t)
	payload := "\xff\xfe\x00\xc3"
	require.Equal(t, payload, s.put(strings.NewReader(payload)))
	require.Equal(t, "next", s.put(strings.NewReader("next")), "the state machine still accepts changes")
	require.NotEmpty(t, s.records())
}

func TestAuditRecordsWrongTokens(t *testing.T) {
	s := serve(t)
	wrong := &api.Client{Servers: s.operator.Servers, Bearer: "guess", HTTP: s.operator.HTTP}
	require.Equal(t, api.CodeUnauthenticated, api.CodeOf(wrong.Do(t.Context(), http.MethodGet, "/v1/audit", nil, nil)))
	rec := s.waitRecord("stranger", "denied: GET /v1/audit")
	require.NotContains(t, rec.Detail, "guess")
}

// An agent that reports many events fills neither the log nor the memory. The number of
// dropped events is recorded.
func TestAuditCountsDroppedEvents(t *testing.T) {
	s := serve(t)
	from := &http.Request{RemoteAddr: "10.0.0.1:1"}
	for range 3 * api.MaxIncidents {
		s.audit.Event(from, "agent a1", "refused: order", "", "")
	}
	require.Eventually(t, func() bool {
		dropped := 0
		for _, rec := range s.records() {
			if n, err := strconv.Atoi(rec.Detail); err == nil && rec.Who == "node "+s.ID && rec.Action == "audit events dropped" {
				dropped += n
			}
		}
		return dropped == api.MaxIncidents
	}, testwait.Patience, 10*time.Millisecond)
}

func TestAuditListsNewestFirst(t *testing.T) {
	s := serve(t)
	for range 3 {
		s.put(strings.NewReader("x"))
	}
	all := s.records()
	var seqs []uint64
	for after := ""; len(seqs) < len(all); {
		var p web.Page[api.AuditRecord]
		require.NoError(t, s.operator.Do(t.Context(), http.MethodGet, "/v1/audit?newest=true&limit=2&after="+after, nil, &p))
		require.NotEmpty(t, p.Items)
		for _, rec := range p.Items {
			seqs = append(seqs, rec.Seq)
		}
		after = p.Next
	}
	require.Equal(t, all[len(all)-1].Seq, seqs[0])
	require.True(t, slices.IsSortedFunc(seqs, func(a, b uint64) int { return cmp.Compare(b, a) }), seqs)
}

func TestAuditFilters(t *testing.T) {
	s := serve(t)
	for _, body := range []string{"red", "blue", "blue", "red"} {
		s.put(strings.NewReader(body))
	}
	require.NotEmpty(t, s.records())
	for query, want := range map[string]int{"since=1h": 2, "newest=true&who=found": 2, "who=nobody": 0, "since=2200-01-01T00:00:00Z": 0} {
		q, _ := url.ParseQuery("limit=1&action=echo+red&" + query)
		found, err := api.List[api.AuditRecord](t.Context(), s.operator, "/v1/audit", q, 0)
		require.NoError(t, err)
		require.Len(t, found, want, query)
	}
}
