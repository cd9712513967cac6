package fetch

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"

	"redflag/agent/link"
	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/registry"
	"redflag/internal/secreturl"
	"redflag/p2p/contentstore"
)

// Origin is where the agent itself gets a command's file if no node delivers it. Only programs of this machine name
// one: a neighbour must not make the agent send requests to other hosts.
type Origin struct {
	Content api.Content
	// Open requests the file. An *api.Error is a refusal, except with api.CodeUnavailable.
	Open contentstore.Opener
	// Private says that Open may use credentials of this machine, so that neighbours must not get the file.
	Private bool
	// Authorize adds a current token for nodes to a context: a wait can outlast the last one. It is optional.
	Authorize func(context.Context) context.Context
}

// authorize calls o.Authorize, but not without a link: the failure would be remembered. It keeps the last token if it gets no other.
func (m *Mirror) authorize(ctx context.Context, o *Origin) context.Context {
	if o == nil || o.Authorize == nil || m.lost() {
		return ctx
	}
	if renewed := o.Authorize(ctx); registry.TokenOf(renewed) != "" {
		return renewed
	}
	return ctx
}

func (o *Origin) host() string {
	if o == nil {
		return ""
	}
	u, err := url.Parse(o.Content.Origins[0])
	if err != nil {
		return ""
	}
	return u.Host
}

// answers reports whether the origin offers the file now. The login page of a hotspot does not count.
func (o *Origin) answers(ctx context.Context) bool {
	if o == nil {
		return false
	}
	resp, err := o.Open(ctx, max(0, o.Content.Size-1))
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 2) // a connection is used again only after the end of its answer
	return resp.StatusCode == http.StatusPartialContent || resp.ContentLength == o.Content.Size || o.Content.Size == 0
}

// webOrigin returns the origin of a package or a list, or nil if only the package manager can go there.
func (m *Mirror) webOrigin(r local.Request) *Origin {
	c := r.Content
	if r.List != nil {
		c = r.List.Packed
	}
	if !r.Direct || len(c.Origins) == 0 || c.Restricted() {
		return nil
	}
	u, err := url.Parse(c.Origins[0])
	if err != nil || secreturl.From(u).HasSecret() {
		return nil
	}
	return &Origin{Content: c, Open: func(ctx context.Context, at int64) (*http.Response, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Origins[0], nil)
		if err != nil {
			return nil, err
		}
		req.Header.Set("User-Agent", "redflag")
		return m.openAt(req, at, u.Host)
	}}
}

// fromOrigin gets content from its origin, once for the site: the machines elect one as they do for a rebuild.
func (m *Mirror) fromOrigin(ctx context.Context, c api.Content, h hint, origin *Origin, p *contentstore.Progress) (from string, err error) {
	d := link.Download{Name: c.SHA256, Priority: m.priority(h.purpose(c)), Missing: func() int64 {
		if part, err := os.Stat(m.store.PartOf(c)); err == nil {
			return max(0, c.Size-part.Size())
		}
		return c.Size
	}}
	if origin.Private {
		d.Name += " " + m.cfg.ID // the site pays for each machine
	} else {
		s := m.electBy(ctx, m.surveyWithoutNodes, c, true, m.adding(ctx, c, p))
		defer m.roles.Delete(c.SHA256)
		if s.role == roleLends {
			m.count(api.MirrorUsage{Contents: 1, FromPeers: c.Size})
			m.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, 0)
			return s.holder, nil
		}
	}
	err = m.withTicket(ctx, h.purpose(c), d, func(ctx context.Context) error { return m.receive(ctx, c, origin, p) })
	if err != nil {
		return "", err
	}
	if c.Restricted() && !origin.Private {
		m.public.Store(c.SHA256, true)
	}
	if !origin.Private {
		m.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, c.Size)
	}
	m.count(api.MirrorUsage{Refused: 1})
	m.fromRepositories.Add(c.Size)
	return "origin", nil
}

// receive downloads content from its origin, and waits while the link is lost.
func (m *Mirror) receive(ctx context.Context, c api.Content, origin *Origin, p *contentstore.Progress) error {
	most := int64(0)
	repeats := 0
	for tries := 1; ; tries++ {
		err := m.store.Receive(ctx, c, p, m.cfg.Swarm.Patience, origin.Open)
		_, unreached := errors.AsType[*url.Error](err)
		if err == nil || ctx.Err() != nil || !unreached && !interrupted(err) && api.CodeOf(err) != api.CodeUnavailable {
			return err
		}
		if errors.Is(err, contentstore.ErrNoResume) {
			repeats++
		}
		if repeats == originTries { // each return of the link would carry the same bytes
			return err
		}
		if p.Done() > most {
			most = p.Done()
			tries = 0
		}
		if m.outlastOutage(ctx) {
			tries = 0
		}
		if tries == originTries || !m.Patient(ctx) {
			return err
		}
	}
}

// originTries is how often in a row an origin may fail without progress while the link works.
const originTries = 2

// outlastOutage finds out whether the link is lost, and then waits for it. It reports whether the nodes are back after that.
func (m *Mirror) outlastOutage(ctx context.Context) bool {
	if !m.Patient(ctx) || m.checkLink(ctx) == nil {
		return false
	}
	m.outage.forget() // the link may have failed after the nodes
	return m.awaitLink(ctx) == nil
}
