package secreturl

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

const planted = "https://SECRET:SECRET@127.0.0.1:1/update?SECRET"

func TestNoPrintedFormHasTheSecret(t *testing.T) {
	u, err := Parse(planted)
	require.NoError(t, err)
	var out bytes.Buffer
	for _, v := range []any{u, &u, []URL{u}, struct{ Open, hidden URL }{u, u}} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%d"} {
			fmt.Fprintf(&out, verb, v)
		}
		require.NoError(t, json.NewEncoder(&out).Encode(v))
		slog.New(slog.NewTextHandler(&out, nil)).Info("request", "url", v)
	}
	require.NotContains(t, out.String(), "SECRET")
	require.Equal(t, "https://127.0.0.1:1/update", u.String())
	require.True(t, u.HasSecret())
	require.Equal(t, "https://SECRET:SECRET@127.0.0.1:1/update/a/b?SECRET", u.JoinPath("a/b").Reveal().String())
	require.Empty(t, URL{}.String())
}

func TestErrorsOfRequests(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, planted, nil)
	require.NoError(t, err)
	_, err = http.DefaultClient.Do(req) //nolint:bodyclose // there is no response
	require.ErrorContains(t, err, "SECRET")
	require.EqualError(t, Error(err), `Get "https://127.0.0.1:1/update": context canceled`)
	require.ErrorIs(t, Error(err), context.Canceled)
	require.NoError(t, Error(nil))
}

func TestRedact(t *testing.T) {
	for in, want := range map[string]string{
		"Download (curl) error for 'https://h/repomd.xml?TOKEN':": "Download (curl) error for 'https://h/repomd.xml':",
		"http://ops:pa#ss@h:3128 and http://ops:pa/s?s@h/x":       "http://h:3128 and http://h/x",
		`http://CORP\ops:p@ss@[::1]:80/`:                          "http://[::1]:80/",
		"http://a:b@h/x,http://c:d@i/y?next=http://j/TOKEN":       "http://h/x,http://i/y",
		"https://h:443/results/@group/x@sha256:0":                 "https://h:443/results/@group/x@sha256:0",
		"ask ops@example.org?":                                    "ask ops@example.org?",
	} {
		require.Equal(t, want, Redact(in))
	}
}

func FuzzRedact(f *testing.F) {
	f.Add("ops", "p#/@ ss", "a=b")
	f.Fuzz(func(t *testing.T, user, password, query string) {
		_ = Redact(user + "://" + password)
		u := url.URL{Scheme: "https", User: url.UserPassword(user, password), Host: "h", Path: "/p", RawQuery: url.QueryEscape(query) + "x"}
		require.Equal(t, "https://h/p", Redact(u.String()))
	})
}
