package drafting

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/net/failover"
	"redflag/publish"
)

// supplyTime limits the download of one file of a repository.
const supplyTime = time.Hour

// supply fetches the metadata of the Private repositories, and uploads it. The nodes learn no secret.
func (a *Approval) supply(ctx context.Context) error {
	a.supplied = nil
	for i, address := range a.Private {
		url := address.Root() + repomd.IndexPath
		index, _, err := sources.OfIndex(url).Freeze(ctx, privateSource{a, address}, url, nil)
		if err != nil {
			return api.Errorf(api.CodeUnavailable, "fetch the repository %s: %v", address, err).
				WithHint("tokens expire: copy the address for --source-urls from a machine again, or take it out")
		}
		for _, c := range append(index.Lists, index.Content) {
			if err := a.upload(ctx, c); err != nil {
				return fmt.Errorf("upload %s: %w", c.Origins[0], err)
			}
			a.supplied = append(a.supplied, c)
		}
		a.Progress("private sources", int64(i+1), int64(len(a.Private)))
	}
	return nil
}

// Resupply gives the metadata of the Private repositories to another node if the node that got it is gone. Call it
// just before a draft is signed: no node can fetch these files itself.
func (a *Approval) Resupply(ctx context.Context) error {
	if len(a.supplied) == 0 {
		return nil
	}
	return failover.Do(ctx, a.Client, func() error {
		failover.FindLiving(ctx, a.Client)
		if a.Client.Server() == a.supplier {
			return nil
		}
		for _, c := range a.supplied {
			if err := a.upload(ctx, c); err != nil {
				return fmt.Errorf("upload %s again: %w", c.Origins[0], err)
			}
		}
		req := api.PatchDraftRequest{Selector: a.Machines, Supplied: a.supplied} // a node keeps an upload only for a draft
		_, err := publish.RequestPatchDraft(ctx, a.Client, req, func(done, total int64) { a.Progress("indexes", done, total) })
		return err
	})
}

func (a *Approval) upload(ctx context.Context, c api.Content) error {
	r, err := a.open(c)
	if err != nil {
		return err
	}
	defer r.Close()
	return failover.Upload(ctx, a.Client, api.PathUploads+c.SHA256, r, c.Size, &api.Upload{})
}

// isPrivate reports whether a file is in a repository from which the nodes cannot fetch.
func (a *Approval) isPrivate(url string) bool {
	return slices.ContainsFunc(a.Private, func(address repomd.Address) bool { return strings.HasPrefix(url, address.Root()) })
}

// privateSource fetches the files of a repository into the cache. It implements sources.Mirror.
type privateSource struct {
	of      *Approval
	address repomd.Address
}

// Latest implements sources.Mirror.
func (s privateSource) Latest(ctx context.Context, url string) (api.Content, error) {
	return s.fetch(ctx, url, repomd.MaxIndex)
}

// Keep implements sources.Mirror.
func (s privateSource) Keep(ctx context.Context, c api.Content) error {
	if r, err := s.Content(c); err == nil {
		return r.Close()
	}
	_, err := s.Identify(ctx, c, "")
	return err
}

// Identify implements sources.Mirror. Without sha512 it checks the SHA-256.
func (s privateSource) Identify(ctx context.Context, c api.Content, sha512 string) (api.Content, error) {
	got, err := s.fetch(ctx, c.Origins[0], c.Size)
	if err != nil {
		return c, err
	}
	r, err := s.Content(got)
	if err != nil {
		return c, err
	}
	defer r.Close()
	return got, (&repomd.File{SHA256: c.SHA256, SHA512: sha512}).Check(r)
}

// Content implements sources.Mirror.
func (s privateSource) Content(c api.Content) (io.ReadCloser, error) { return s.of.open(c) }

func (s privateSource) fetch(ctx context.Context, url string, limit int64) (c api.Content, err error) {
	ctx, cancel := context.WithTimeout(ctx, supplyTime)
	defer cancel()
	req, err := s.address.Request(ctx, url)
	if err != nil {
		return c, err
	}
	resp, err := s.of.Origins.Do(req)
	if err != nil {
		return c, secreturl.Error(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return c, api.Errorf(api.CodeNotFound, "it has no %s", path.Base(url))
	} else if resp.StatusCode != http.StatusOK {
		return c, fmt.Errorf("it answers %s", resp.Status)
	}
	c, err = s.of.save(bounded.Reader(resp.Body, path.Base(url), limit))
	c.Origins = []string{url}
	return c, err
}
