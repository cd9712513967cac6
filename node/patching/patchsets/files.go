package patchsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/distro/sources/repomd"
	"redflag/node/mirror"
)

// draftFiles provides the files of package sources for one draft: those that the operator has supplied, and
// the others from their origins. It implements sources.Mirror.
type draftFiles struct {
	*mirror.Mirror
	supplied map[string]api.Content // by URL
}

// filesWith copies the operator's uploads into the mirror.
func (p *PatchSets) filesWith(supplied []api.Content) (draftFiles, error) {
	files := draftFiles{p.Mirror, map[string]api.Content{}}
	for _, c := range supplied {
		if c.Validate() != nil || len(c.Origins) != 1 {
			return files, api.Errorf(api.CodeInvalid, "a supplied file needs a SHA-256, a size and one upstream URL without a password")
		}
		if err := p.Mirror.CheckURLs(c.Origins); err != nil { // other nodes would refuse it to their machines
			return files, err
		}
		upload, err := p.Payloads.OpenUpload(c.SHA256)
		if err != nil {
			return files, api.Errorf(api.CodeConflict, "node %s has no upload %s", p.Replica.ID, c.SHA256).WithHint("approve again, through one node: --server")
		}
		_, err = p.Mirror.PutFile(io.NewSectionReader(upload, 0, c.Size))
		if err = cmp.Or(err, upload.Close()); err != nil {
			return files, err
		}
		files.supplied[c.Origins[0]] = c
	}
	return files, nil
}

// Latest implements sources.Mirror.
func (f draftFiles) Latest(ctx context.Context, url string) (api.Content, error) {
	if c, ok := f.supplied[url]; ok {
		return c, nil
	}
	c, err := f.Mirror.Latest(ctx, url)
	if errors.Is(err, mirror.ErrForbidden) && strings.HasSuffix(url, repomd.IndexPath) {
		err = fmt.Errorf("%w; if its address has a token or a password, approve with --source-urls", err)
	}
	return c, err
}

// identify fetches the updates whose sources state only a SHA-512, to learn their SHA-256. Machines fetch
// an update that stays without one from its source.
func (f draftFiles) identify(ctx context.Context, lacks *missingUpdates, log hclog.Logger) {
	var work errgroup.Group
	work.SetLimit(maxWorkers)
	for _, u := range lacks.updates {
		if u.sha512 == "" || f.supplied[u.suppliers[0].URL].SHA256 != "" {
			continue
		}
		work.Go(func() (err error) {
			u.file, err = f.Identify(ctx, u.file, u.sha512)
			return err
		})
	}
	if err := work.Wait(); err != nil {
		log.Warn("updates not fetched", telemetry.KeyError, err)
	}
}
