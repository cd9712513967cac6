package ceremony

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/durable"
	"redflag/repomd"
	"redflag/sources"
)

// offered has the packages of the frozen package sources, as the operator's machine has read them.
type offered map[string]api.Content // files by the package

// find returns the file of a package.
func (o offered) find(name, arch, version string) (api.Content, bool) {
	c, ok := o[repomd.Spec(name, version, arch)]
	return c, ok
}

// readSources fetches the frozen indexes by their hash and reads what they offer. So no node and
// no machine can put a version, a hash or an address into the set that its source does not have.
func (a *Approval) readSources(ctx context.Context, set *api.PatchSet) (offered, []Source, error) {
	a.prune()
	out := offered{}
	files, done := set.IndexFiles(), int64(0)
	for _, c := range files {
		if err := a.fetchFile(ctx, c); err != nil {
			return nil, nil, err
		}
		done++
		a.Progress("package lists", done, int64(len(files)))
	}
	var all []Source
	keys := vendorKeys()
	for i := range set.Indexes {
		index := &set.Indexes[i]
		if err := sources.Offers(index, a.open, func(o sources.Offer) {
			key := repomd.Spec(o.Name, o.Version, o.Arch)
			if _, known := out[key]; !known {
				out[key] = o.File
			}
		}); err != nil {
			return nil, nil, fmt.Errorf("read a package source: %w", err)
		}
		s, err := a.signerOf(index, keys)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, s)
	}
	return out, all, nil
}

// fetchFile gets a file of a package source from the node that has frozen it, unless the cache
// has it.
func (a *Approval) fetchFile(ctx context.Context, c api.Content) error {
	if r, err := a.open(c); err == nil {
		return r.Close()
	}
	if err := os.MkdirAll(a.Cache, 0o700); err != nil {
		return fmt.Errorf("create the cache for package lists: %w", err)
	}
	return a.Client.Download(ctx, "/v1/patchsets/files/"+c.SHA256, func(body io.Reader, _ int64) error {
		tmp, err := os.CreateTemp(a.Cache, "*.partial")
		if err != nil {
			return err
		}
		defer os.Remove(tmp.Name()) //nolint:errcheck // it has been renamed
		defer tmp.Close()
		sum := sha256.New()
		n, err := io.Copy(io.MultiWriter(tmp, sum), io.LimitReader(body, c.Size+1))
		if err != nil {
			return fmt.Errorf("fetch a package list: %w", err)
		}
		if n != c.Size || hex.EncodeToString(sum.Sum(nil)) != c.SHA256 {
			return api.Errorf(api.CodeInternal, "the node sent another file than the one with SHA-256 %s", c.SHA256).
				WithHint("try another node with --server, and check this one")
		}
		if err := tmp.Close(); err != nil { // Windows cannot rename an open file
			return err
		}
		return durable.Rename(tmp.Name(), a.path(c))
	})
}

// cacheTime is how long the cache keeps a file. Security updates come with new lists each day.
const cacheTime = 7 * 24 * time.Hour

// prune removes old files from the cache.
func (a *Approval) prune() {
	entries, _ := os.ReadDir(a.Cache) // there is none before the first approval
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > cacheTime {
			_ = os.Remove(filepath.Join(a.Cache, e.Name()))
		}
	}
}

func (a *Approval) path(c api.Content) string { return filepath.Join(a.Cache, c.SHA256) }

// open opens a file in the cache, and reads all of it first: the disk may have changed it.
func (a *Approval) open(c api.Content) (io.ReadCloser, error) {
	f, err := os.Open(a.path(c))
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	if _, err = io.Copy(sum, f); err == nil && hex.EncodeToString(sum.Sum(nil)) != c.SHA256 {
		err = errors.New("a package list in the cache is damaged")
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}
