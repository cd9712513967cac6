package fetch

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"

	"redflag/agent/fetch/link"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/p2p/contentstore"
)

// Origin is the upstream repository or registry from which the agent gets a command's file if no node delivers it. Only
// programs of this machine may name one, so that a neighbour cannot make the agent send requests to other hosts.
type Origin struct {
	Content api.Content
	// Open requests the file. An *api.Error is a refusal, except with api.CodeUnavailable.
	Open contentstore.Opener
	// Private says that Open may use credentials of this machine, so that neighbours must not get the file.
	Private bool
	// NewToken returns a current File.Token, or "": a wait can outlast the last one. It is optional.
	NewToken func(context.Context) string
}

// host returns the host name of the origin, or "" if there is no origin.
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

// servesFile reports whether the origin serves the file right now, by requesting its last byte. The login page of a hotspot
// does not count.
func (o *Origin) servesFile(ctx context.Context) bool {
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

// webOrigin returns the upstream repository of a package or a list as an Origin. It returns nil if the address needs a proxy or
// a login, which only the package manager has.
func (f *Fetcher) webOrigin(r local.Request) *Origin {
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
		return f.openAt(req, at, u.Host)
	}}
}

// fromOrigin downloads a file from its origin server, within the site's data cap. Unless the file is private, the site's machines
// elect one machine to download it. The others copy the file from that machine.
func (f *Fetcher) fromOrigin(ctx context.Context, d *download, file File, origin *Origin, p *contentstore.Progress) (Source, error) {
	c := file.Content
	cost := link.Download{Name: c.SHA256, Priority: f.jobs.priority(file.purpose()), Missing: func() int64 { return max(0, c.Size-f.cache.bytesInPart(c)) }}
	if origin.Private {
		cost.Name += " " + f.cfg.ID // the site pays for each machine
	} else {
		s := f.elections.run(ctx, d, f.neighbours.surveyWithoutNodes, c, true, f.cache.verifyAndAdd(ctx, c, p))
		defer f.elections.roles.Delete(c.SHA256)
		if s.role == roleLends {
			f.usage.record(file.purpose(), api.MirrorUsage{Contents: 1, FromPeers: c.Size})
			f.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, 0)
			return Source{Neighbour, s.holder}, nil
		}
	}
	err := f.withinDataCap(ctx, nil, file.purpose(), cost, func(ctx context.Context) error { return f.downloadFromOrigin(ctx, d, c, origin, p) })
	if err != nil {
		return tryNext, err
	}
	if c.Restricted() && !origin.Private {
		f.cache.public.Store(c.SHA256, true)
	}
	if !origin.Private {
		f.cfg.Swarm.NoteFile(ctx, c.SHA256, c.Size, c.Size)
	}
	f.usage.record(file.purpose(), api.MirrorUsage{Refused: 1})
	f.usage.countUpstream(file.purpose(), c.Size)
	return Source{Kind: Upstream}, nil
}

// downloadFromOrigin downloads a file from its origin into the cache. It continues after interruptions, and waits while the
// link is lost.
func (f *Fetcher) downloadFromOrigin(ctx context.Context, d *download, c api.Content, origin *Origin, p *contentstore.Progress) error {
	most := int64(0)
	repeats := 0
	for tries := 1; ; tries++ {
		err := f.cache.store.Receive(ctx, c, p, f.cfg.Swarm.Patience, origin.Open)
		_, unreached := errors.AsType[*url.Error](err)
		mayPass := unreached || isInterruption(err) || api.CodeOf(err) == api.CodeUnavailable
		if err == nil || ctx.Err() != nil || !mayPass {
			return err
		}
		if errors.Is(err, contentstore.ErrNoResume) {
			repeats++
		}
		if repeats == originTries { // the origin cannot resume, so each try would download the same bytes again
			return err
		}
		if p.Done() > most {
			most = p.Done()
			tries = 0
		}
		if f.reach.waitIfLinkLost(ctx, d) {
			tries = 0
		}
		if tries == originTries || !f.jobs.mayWaitForLink(d) {
			return err
		}
	}
}

// originTries is how often in a row an origin may fail without progress while the link works.
const originTries = 2
