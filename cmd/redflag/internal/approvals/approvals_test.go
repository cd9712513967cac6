package approvals

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/web"
)

func TestOnlyTheOperatorApproves(t *testing.T) {
	t.Parallel()
	own, other := api.NewOperatorKey("c", "admin"), api.NewOperatorKey("c", "admin")
	srv := web.NewServer("", hclog.NewNullLogger(), func(string, int, time.Duration) {})
	prepare := func(context.Context, Request, func(string, int64, int64)) (*Proposal, error) { return &Proposal{}, nil }
	body := []byte("{}")
	for route, admitted := range map[string]int{
		"POST /local/approvals": http.StatusOK, "GET /local/approvals/x": http.StatusNotFound, "POST /local/approvals/x/sign": http.StatusNotFound,
	} {
		status := func(key *api.OperatorKey, sign func(*http.Request)) int {
			method, path, _ := strings.Cut(route, " ")
			r, w := httptest.NewRequest(method, path, strings.NewReader(string(body))), httptest.NewRecorder()
			sign(r)
			h, _ := Handler(t.Context(), srv, func() *api.OperatorKey { return key }, prepare)
			h.ServeHTTP(w, r)
			return w.Code
		}
		right := func(r *http.Request) { own.Authorize(r, body, time.Now()) }
		require.Equal(t, admitted, status(&own, right), route)
		require.Equal(t, http.StatusForbidden, status(nil, right), route)
		for name, sign := range map[string]func(*http.Request){
			"no signature": func(*http.Request) {},
			"another key":  func(r *http.Request) { other.Authorize(r, body, time.Now()) },
			"another body": func(r *http.Request) { own.Authorize(r, nil, time.Now()) },
			"an hour ago":  func(r *http.Request) { own.Authorize(r, body, time.Now().Add(-time.Hour)) },
			"for a node": func(r *http.Request) {
				seen := httptest.NewRequest(r.Method, "/v1/rollouts", nil)
				right(seen)
				r.Header = seen.Header
			},
		} {
			require.Equal(t, http.StatusForbidden, status(&own, sign), "%s: %s", route, name)
		}
	}
}

func TestPreviewOutlastsASignIn(t *testing.T) {
	t.Parallel()
	old := api.NewOperatorKey("c", "anna+1")
	present := old
	srv := web.NewServer("", hclog.NewNullLogger(), func(string, int, time.Duration) {})
	prepare := func(context.Context, Request, func(string, int64, int64)) (*Proposal, error) { return &Proposal{}, nil }
	h, _ := Handler(t.Context(), srv, func() *api.OperatorKey { return &present }, prepare)
	send := func(key api.OperatorKey, method, path string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, strings.NewReader("{}"))
		key.Authorize(r, []byte("{}"), time.Now())
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	var preview approval
	require.NoError(t, json.Unmarshal(send(old, http.MethodPost, "/local/approvals").Body.Bytes(), &preview))
	present = api.NewOperatorKey("c", "anna+2")
	require.Equal(t, http.StatusOK, send(present, http.MethodGet, "/local/approvals/"+preview.ID).Code)
	require.Equal(t, http.StatusForbidden, send(old, http.MethodGet, "/local/approvals/"+preview.ID).Code)
}

func TestOnlyThePreviewIsSigned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var signed []string
		s := &server{prepare: func(_ context.Context, req Request, _ func(string, int64, int64)) (*Proposal, error) {
			time.Sleep(time.Second)
			p := &Proposal{Packages: []api.PatchPackage{{Name: "bash"}}, Sign: func(context.Context, string) ([]string, error) {
				signed = append(signed, req.Version)
				return nil, nil
			}}
			if req.Version == "failed" {
				return p, errors.New("a check failed")
			}
			return p, nil
		}}
		start := func(version string, wait time.Duration) string {
			defer time.Sleep(wait)
			return s.start(t.Context(), Request{Version: version}).ID
		}
		sign := func(id string) error {
			_, err := s.sign(t.Context(), id, "")
			return err
		}
		require.Error(t, sign(start("not ready", 0)))
		require.Error(t, sign(start("failed", time.Minute)))
		require.Error(t, sign(start("expired", 2*previewLife)))
		replaced, good := start("replaced", time.Minute), start("good", time.Minute)
		require.Error(t, sign(replaced))
		require.NoError(t, sign(good))
		require.Error(t, sign(good))
		require.Equal(t, []string{"good"}, signed)
	})
}

func TestSignedFixOutlastsTheNextPreview(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &server{prepare: func(context.Context, Request, func(string, int64, int64)) (*Proposal, error) {
			return &Proposal{
				Fix: &Fix{Steps: []FixStep{{Rollout: "fix"}}},
				Sign: func(_ context.Context, passphrase string) ([]string, error) {
					if passphrase != "right" {
						return nil, errors.New("the passphrase is wrong")
					}
					return nil, nil
				},
				RollOut: func(ctx context.Context, tell func(string)) (*Fix, error) {
					tell("a rollout was refused")
					time.Sleep(2 * previewLife)
					return &Fix{Fixed: true}, ctx.Err()
				},
			}, nil
		}}
		id := s.start(t.Context(), Request{Fix: []string{"openssl"}}).ID
		synctest.Wait()
		for _, c := range []struct {
			passphrase string
			signs      bool
		}{{"wrong", false}, {"right", true}, {"right", false}} {
			_, err := s.sign(t.Context(), id, c.passphrase)
			require.Equal(t, c.signs, err == nil, "%v", err)
		}
		s.start(t.Context(), Request{Fix: []string{"bash"}})
		synctest.Wait()
		running, err := s.find(id)
		require.NoError(t, err)
		require.Equal(t, []string{"a rollout was refused"}, running.Warnings)
		require.Nil(t, running.Result)
		s.wait()
		ended, err := s.find(id)
		require.NoError(t, err)
		require.Nil(t, ended.Error)
		require.True(t, ended.Result.Fixed)
	})
}
