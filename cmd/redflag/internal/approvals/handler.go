package approvals

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"redflag/api"
	"redflag/node/web"
)

// Prefix is the start of every path that Handler serves. Nodes have no such routes, so they never see a
// signature that is valid for these paths.
const Prefix = "/local/"

// requestLife is how far the time of a signed request may differ from this machine's clock.
const requestLife = 5 * time.Minute

// Handler serves approvals to the holder of the key that key returns at the time of a request, and to nobody if
// that is nil. A preview therefore outlasts a new sign-in. Work in progress continues after the page is closed, until ctx ends.
// After that, wait lets interrupted fixes say what they have left undone.
func Handler(ctx context.Context, srv *web.Server, key func() *api.OperatorKey, prepare Prepare) (_ http.Handler, wait func()) {
	s := &server{prepare: prepare}
	mux := http.NewServeMux()
	// This route tells the page that "redflag dashboard" serves it, not a node.
	mux.Handle("GET /local/approvals", srv.Serve(web.MaxSmallBody, func(*http.Request) (any, error) { return struct{}{}, nil }))
	for pattern, h := range map[string]web.Handler{
		"POST /local/approvals": func(r *http.Request) (any, error) {
			var req Request
			if err := web.Body(r, &req); err != nil {
				return nil, err
			}
			return s.start(ctx, req), nil
		},
		"GET /local/approvals/{id}": func(r *http.Request) (any, error) { return s.find(r.PathValue("id")) },
		"POST /local/approvals/{id}/sign": func(r *http.Request) (any, error) {
			var req struct {
				Passphrase string `json:"passphrase"`
			}
			if err := web.Body(r, &req); err != nil {
				return nil, err
			}
			warnings, err := s.sign(ctx, r.PathValue("id"), req.Passphrase)
			web.Warn(r.Context(), warnings...)
			return nil, err
		},
	} {
		mux.Handle(pattern, srv.Serve(web.MaxSmallBody, signedBy(key, h)))
	}
	return mux, s.wait
}

// signedBy admits only requests signed with the present key, because every user of this machine can reach the port.
// It does not ask a node who the caller is: a stolen node could vouch for anybody.
func signedBy(present func() *api.OperatorKey, h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		key := present()
		if key == nil {
			return nil, api.Errorf(api.CodeDenied, "an API token cannot approve patches in the dashboard").
				WithHint("approve in a terminal with redflag patches approve, or restart the dashboard with --credential FILE, where FILE is your SSO credential file or one written by redflag operator create --out")
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		signed, err := api.SignatureOf(r)
		if err != nil || !signed.Verify(key.Cluster, key.Public()) || !signed.Covers(body) {
			return nil, api.Errorf(api.CodeDenied, "only the operator who started redflag dashboard can use its signing keys").
				WithHint("sign in to the dashboard with the same credential file that the redflag dashboard command was started with")
		}
		if time.Since(time.Unix(signed.Time, 0)).Abs() > requestLife {
			return nil, api.Errorf(api.CodeDenied, "the request was refused, because the browser's clock differs too much from this computer's").WithHint("check the clock of the machine with the browser")
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		return h(r)
	}
}
