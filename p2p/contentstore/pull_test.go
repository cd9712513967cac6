package contentstore

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// member is a transport that records the methods of its requests. Unless has is set, it gets its file only when asked for it.
type member struct {
	file, infoHash string
	has            bool
	methods        []string
}

func (m *member) RoundTrip(r *http.Request) (*http.Response, error) {
	m.methods = append(m.methods, r.Method)
	w := httptest.NewRecorder()
	switch {
	case r.Method == http.MethodPost:
		m.has = true
		_ = json.NewEncoder(w).Encode(api.ContentState{Ready: true, InfoHash: m.infoHash})
	case m.has:
		_, _ = w.WriteString(m.file)
	default:
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(api.Errorf(api.CodeNotFound, "not here"))
	}
	return w.Result(), nil
}

func TestPullSkipsTheQuestionForExpectedContent(t *testing.T) {
	large := strings.Repeat("x", api.SmallContent+1)
	for name, tc := range map[string]struct {
		member
		offered, direct bool
		want            string
	}{
		"small":                   {member: member{file: "x", has: true}, want: "POST GET"},
		"offered":                 {member: member{file: "x", has: true}, offered: true, want: "GET"},
		"offered by another node": {member: member{file: "x"}, offered: true, want: "GET POST GET"},
		"large":                   {member: member{file: large, infoHash: "1", has: true}, direct: true, want: "GET"},
		"large, not fetched yet":  {member: member{file: large, infoHash: "1"}, direct: true, want: "GET POST GET"},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, t.TempDir(), 1<<30, nil)
			c := api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(tc.file))), Size: int64(len(tc.file))}
			from := Source{Client: api.MemberClient(&http.Client{Transport: &tc.member}, "https://node"), Patience: func() time.Duration { return time.Minute }}
			if tc.direct {
				from.Direct = new(from)
			}
			from.Offered = tc.offered
			got, err := s.Pull(t.Context(), from, c, &Progress{all: &Fetches{}})
			require.NoError(t, err)
			require.Equal(t, c.Size, got.FromNodes)
			require.Equal(t, tc.want, strings.Join(tc.methods, " "))
			_, stored := s.Get(c.SHA256)
			require.True(t, stored)
		})
	}
}
