package fleet

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/login"
	"redflag/node/web"
)

// signInState is the sign-in at an identity provider. Only the person who has started the command can sign in again,
// because that opens the way to the signing keys.
type signInState struct {
	mu      sync.Mutex
	subject string

	beginning sync.Mutex
	cancel    func() // ends the sign-in that is running, and waits for that
}

// startSession signs in unless the session works, which connected says, and prints the address for the browser.
func (d *localDashboard) startSession(connected error) error {
	if d.at.Kind != api.ProviderPeople {
		return cli.Usagef("cannot sign you in to the dashboard: your credential file is for CI jobs, not people (identity provider %s)\n  next: pass --credential with the file that your admin gave you for your own sign-in", d.at.Provider)
	}
	var link string
	switch {
	case connected == nil:
		link = d.link()
	case api.CodeOf(connected) != api.CodeUnauthenticated:
		return connected
	default:
		if _, err := login.Ask(d.cmd, d.stranger, d.at, true, func() string { link = d.link(); return link }); err != nil {
			return err
		}
		if _, err := d.connect(); err != nil {
			return err
		}
		if link != "" { // the browser is on its way there
			return cli.Printf(d.cmd, "the dashboard is at %s\n", d.address)
		}
		link = d.link()
	}
	return cli.Printf(d.cmd, "open %s\n", link)
}

// link returns the address of the page, with a new code for the key of the saved session.
func (d *localDashboard) link() string {
	session, err := cli.ReadSession(d.at)
	s := &d.signIn
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || (s.subject != "" && s.subject != session.Subject) { // another command has replaced it
		return d.address
	}
	s.subject = session.Subject
	return d.linkFor(session.Key, "")
}

func (d *localDashboard) addSignInRoutes(ctx context.Context, mux *http.ServeMux) {
	for pattern, h := range map[string]web.Handler{
		"GET /local/sign-in":  d.waysIn,
		"POST /local/sign-in": func(*http.Request) (any, error) { return d.signInAgain(ctx) },
		"POST /local/session": web.WithBody(d.code.redeem),
	} {
		mux.Handle(pattern, localAPI.Serve(web.MaxSmallBody, func(r *http.Request) (any, error) {
			if !isFetch(r) {
				return nil, api.Errorf(api.CodeDenied, "the request was refused because it did not come from a dashboard page").
					WithHint("open the address that redflag dashboard has printed, and sign in on that page")
			}
			return h(r)
		}))
	}
}

// waysIn tells the sign-in page what to offer: the identity provider, or how the operator gets a new link.
func (d *localDashboard) waysIn(*http.Request) (any, error) {
	switch {
	case d.at != nil:
		return map[string]string{"provider": d.at.Provider}, nil
	case d.keyboard != nil:
		return map[string]string{"new_link": "enter"}, nil
	}
	return map[string]string{"new_link": "restart"}, nil
}

// signInAgain begins a sign-in that lasts until ctx ends at most, and answers with the provider's page.
func (d *localDashboard) signInAgain(ctx context.Context) (any, error) {
	s := &d.signIn
	s.beginning.Lock()
	defer s.beginning.Unlock()
	s.mu.Lock()
	subject := s.subject
	s.mu.Unlock()
	if subject == "" {
		return nil, api.Errorf(api.CodeInvalid, "this dashboard was started without single sign-on").WithHint("open a link that redflag dashboard prints, or paste the content of your credential file")
	}
	if s.cancel != nil {
		s.cancel()
	}
	flow, err := login.Begin(ctx, d.stranger, d.at, subject)
	if err == nil {
		err = flow.Listen(ctx)
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	s.cancel = func() { cancel(); running.Wait() }
	running.Go(func() {
		_, err := flow.Await(ctx, nil, nil, func() string {
			if _, err := d.connect(); err != nil {
				cli.PrintWarning(d.cmd, err.Error())
			}
			return d.link()
		})
		if err != nil && !errors.Is(err, context.Canceled) {
			cli.PrintWarning(d.cmd, err.Error())
		}
	})
	return map[string]string{"url": flow.URL}, nil
}
