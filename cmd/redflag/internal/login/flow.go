package login

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/oidc/idtoken"
	"redflag/internal/oidc/issuer"
	"redflag/node/identity"
)

// flowTime is how long a person has to sign in.
const flowTime = 15 * time.Minute

// Flow is one sign-in of a person: the authorization code flow with PKCE.
type Flow struct {
	// URL is the provider's page for the browser.
	URL string

	client   *api.Client
	at       *identity.SignIn
	subject  string
	key      api.OperatorKey
	provider *issuer.Issuer
	oauth    oauth2.Config
	state    string
	verifier string
	begun    time.Time

	listeners []net.Listener
}

// Begin starts a sign-in. Unless subject is empty, only that person can finish it, and must prove to be there.
func Begin(ctx context.Context, client *api.Client, at *identity.SignIn, subject string) (*Flow, error) {
	provider, err := issuer.Discover(ctx, at.Issuer, at.IssuerCA)
	if err != nil {
		return nil, err
	}
	if provider.Endpoint().AuthURL == "" {
		return nil, api.Errorf(api.CodeInvalid, "cannot sign in: the identity provider at %s has no sign-in page for people", at.Issuer).WithHint("if this identity provider is for CI jobs, ask an admin to repeat redflag provider set with --jobs (GitHub Actions) or --unbound (GitLab)")
	}
	f := &Flow{
		client: client, at: at, subject: subject, key: api.NewOperatorKey(at.Cluster, ""), provider: provider, state: rand.Text(), verifier: oauth2.GenerateVerifier(),
		oauth: oauth2.Config{ClientID: at.ClientID, ClientSecret: at.ClientSecret, Endpoint: provider.Endpoint(), RedirectURL: returnURL, Scopes: at.Scopes},
	}
	f.oauth.Endpoint.AuthStyle = provider.AuthStyle(at.ClientSecret)
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(f.verifier), oidc.Nonce(api.KeyBinding(at.Cluster, f.key.Public()))}
	if subject != "" {
		f.begun = time.Now()
		options = append(options, oauth2.SetAuthURLParam("prompt", "login"), oauth2.SetAuthURLParam("max_age", "0"))
	}
	options = append(options, provider.Request(at.Claims)...)
	f.URL = f.oauth.AuthCodeURL(f.state, options...)
	return f, nil
}

// errForeign means that an answer is not that of this sign-in, which goes on.
var errForeign = errors.New("this address does not belong to the current sign-in. Open the link shown in the terminal and sign in, then paste the whole localhost address from the browser")

// Await waits until the browser returns, or its address arrives on pasted, and registers the session. It reports other
// pasted lines to complain. After a success it sends the browser to the address that next returns, unless that is "".
func (f *Flow) Await(ctx context.Context, pasted <-chan string, complain func(error), next func() string) (api.Whoami, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, flowTime, api.Errorf(api.CodeUnauthenticated, "the login timed out: nobody has signed in within %s", flowTime).WithHint("to try again, run redflag login"))
	defer cancel()
	type result struct {
		self api.Whoami
		err  error
	}
	done := make(chan result, 1)
	var first sync.Once // browsers repeat requests, and a code works once
	finish := func(answer url.Values) (r result) {
		if r.err = errForeign; answer.Get("state") == f.state {
			first.Do(func() { r.self, r.err = f.finish(ctx, answer) })
		}
		return r
	}
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r := finish(req.URL.Query())
		respond(w, req, r.err, next)
		if !errors.Is(r.err, errForeign) {
			_ = http.NewResponseController(w).Flush() // before the server closes
			done <- r
		}
	})}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { _ = server.Close() }()
	for _, l := range f.listeners {
		serving.Go(func() { _ = server.Serve(l) }) // it ends with Close
	}
	for {
		select {
		case r := <-done:
			return r.self, r.err
		case <-ctx.Done():
			return api.Whoami{}, context.Cause(ctx)
		case line, open := <-pasted:
			if !open && len(f.listeners) == 0 {
				return api.Whoami{}, api.Errorf(api.CodeUnauthenticated, "you are not signed in: standard input was closed before the address from the browser was pasted").WithHint("run redflag login in a terminal")
			}
			if !open {
				pasted = nil
				continue
			}
			_, query, _ := strings.Cut(strings.Trim(line, " \t\r\"'<>"), "?")
			query, _, _ = strings.Cut(query, "#")
			answer, _ := url.ParseQuery(query) // what cannot be read lacks the state
			if r := finish(answer); !errors.Is(r.err, errForeign) {
				return r.self, r.err
			}
			complain(errForeign)
		}
	}
}

// respond tells the browser how the sign-in has ended.
func respond(w http.ResponseWriter, r *http.Request, err error, next func() string) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	text, status, to := "You are signed in to RedFlag. You can close this tab.\n", http.StatusOK, ""
	if e, ok := errors.AsType[*api.Error](err); ok {
		text, status = fmt.Sprintf("You are not signed in: %s\nNext: %s\n", e.Message, cmp.Or(e.Hint, "try again")), http.StatusForbidden
	} else if err != nil {
		text, status = fmt.Sprintf("You are not signed in: %v\n", err), http.StatusBadRequest
	} else {
		to = next()
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	if to != "" {
		http.Redirect(w, r, to, http.StatusSeeOther)
	} else {
		w.WriteHeader(status)
	}
	_, _ = io.WriteString(w, text)
}

// finish exchanges the code in the provider's answer for an ID token, and registers the key.
func (f *Flow) finish(ctx context.Context, answer url.Values) (api.Whoami, error) {
	refused := func(format string, args ...any) (api.Whoami, error) {
		return api.Whoami{}, api.Errorf(api.CodeUnauthenticated, format, args...).WithHint("try again; if it fails again, show this error to the admin of the identity provider %s", f.at.Provider)
	}
	if answer.Has("error") {
		return refused("the identity provider has refused the sign-in: %.100s %.500s", answer.Get("error"), answer.Get("error_description"))
	}
	tokens, err := f.oauth.Exchange(f.provider.Context(ctx), answer.Get("code"), oauth2.VerifierOption(f.verifier))
	if err != nil {
		return refused("the identity provider did not return a token: %.500v", err)
	}
	text, _ := tokens.Extra("id_token").(string)
	token, err := idtoken.Parse(text)
	if err == nil {
		_, err = f.provider.Verifier(&oidc.Config{ClientID: f.at.ClientID}).Verify(f.provider.Context(ctx), text)
	}
	if err != nil {
		return refused("the identity provider's ID token cannot be used: %.500v", err)
	}
	if f.subject != "" {
		if err := checkUnlock(token, f.subject, time.Since(f.begun)); err != nil {
			return api.Whoami{}, err
		}
	}
	return cli.RegisterSession(ctx, f.client, f.at, f.key, text)
}
